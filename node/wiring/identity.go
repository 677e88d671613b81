package wiring

import (
	"fmt"
	"strings"

	"edged/node/board"
	"edged/node/membership/join"
	"edged/node/security/pairer"
	"edged/partition"
	"edged/storage"
)

// stopUnregistered stops a node whose registration the metadata has refused.
func (n *Node) stopUnregistered(err error) {
	n.fail(join.TwinError(err, n.ident.Get().Node, n.cfg.DataDir))
	n.cancel()
}

// repairBootCounter corrects the boot counter of a single node whose disk lost a write of it. The metadata log has the
// counter too, and no other node relied on votes of the lost run. The node must restart, because gossip knows this run
// by the wrong counter.
func (n *Node) repairBootCounter(known uint64) {
	n.warnEvent(board.EventDisk, fmt.Sprintf("%v: it knows of fewer starts of this node (%d) than the log (%d); replace it", partition.ErrLostWrites, n.ident.Get().BootCounter, known))
	n.board.Wear.Distrust()
	if err := n.ident.Update(func(id *storage.Identity) { id.BootCounter = known }); err != nil {
		n.fail(err)
	} else {
		n.fail(fmt.Errorf("%w: the count of this node's starts is set right, start it again", partition.ErrLostWrites))
	}
	n.cancel()
}

func (n *Node) savedMembers() ([]string, error) { return pairer.ReadMembers(n.dataDir()) }

// saveMembers stores the gossip addresses that were seen last. Errors with the file do not stop the node. It is synced
// all the same: a node that comes back from a power cut with a new address has to find the others, because they cannot
// find it.
func (n *Node) saveMembers(addrs []string) error {
	defer n.reach.SearchAddrAgain() // The members show on which network this node belongs.
	return n.dataDir().Replace(pairer.MembersFile, []byte(strings.Join(addrs, "\n")+"\n"))
}
