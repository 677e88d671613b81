package split

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"edged/internal/finding"
	"edged/node/metadata"
	"edged/record"
)

// An inquiry is one question and one answer between nodes that need not accept each other's credentials. Each is a JSON
// object, and the question follows InquiryMagic. The node that answers stores only that a removed node has come back,
// and only if that node proves a secret of the cluster.
//
// A node that was locked out inquires to learn that it was removed. It must be able to verify the answer, or else
// anybody could stop it. The cluster still has the SHA-256 of each secret that it has replaced, and the locked-out node
// can compute that of its own secret. So the answer has an HMAC under that sum, over the node's id, its cluster and a
// nonce. A node accepts only the sum of its present secret. So a thief cannot stop a node that has the new secret.
//
// A restored copy inquires to find out whether its original runs, and to introduce itself. So do two halves that have
// removed each other.
const InquiryMagic = "EDGQ"

const (
	// maxInquiryBytes bounds a question and an answer. The Ends of one restore fit.
	maxInquiryBytes = 512 << 10
	// maxInquiredText bounds the name and the directory of a removed node, which are stored.
	maxInquiredText = 256
)

// inquiry is the question.
type inquiry struct {
	Node  record.NodeID `json:"node"`
	Name  string        `json:"name"`
	Nonce [16]byte      `json:"nonce"`
	// Dir is the node's data directory, for advice. It is sent only with Proof.
	Dir string `json:"dir,omitempty"`
	// Proof shows which secret the node has. It is empty without a secret.
	Proof []byte `json:"proof,omitempty"`
	// Drained is true if the node has handed over all its replicas for its removal.
	Drained bool `json:"drained,omitempty"`
	// Banned has the nodes that the sender's cluster has removed.
	Banned []record.NodeID `json:"banned,omitempty"`
	// Rival introduces a restored copy or a half. It is sent only to a node that has shown that it knows the id of the
	// original, or of the half's cluster.
	Rival *Message `json:"copy,omitempty"`
}

// inquiryAnswer holds nothing that is of use to a thief.
type inquiryAnswer struct {
	Node record.NodeID `json:"node"`
	// Clusters has an HMAC under the id of the node's cluster, and then under that of its original.
	Clusters [][]byte `json:"clusters"`
	// Open is true if the node exchanges messages without credentials.
	Open    bool   `json:"open"`
	Removed bool   `json:"removed"`
	Notice  []byte `json:"notice,omitempty"` // Notice proves Removed.
	// Half is true if each of the two sides has removed the other. There is no Notice then.
	Half bool `json:"half,omitempty"`
	// Rival answers the Rival of the question.
	Rival *Message `json:"original,omitempty"`
}

// isOfCluster reports whether the node that has answered is of a cluster.
func (a inquiryAnswer) isOfCluster(q inquiry, c record.ClusterID) bool {
	return len(a.Clusters) > 0 && hmac.Equal(a.Clusters[0], q.clusterProof(c))
}

func (g *Guard) newInquiry(self Party) inquiry {
	q := inquiry{Node: self.Node, Name: self.Name, Drained: g.isDrained(), Banned: g.node.Banned()}
	_, _ = rand.Read(q.Nonce[:]) // It never fails.
	return q
}

// sign returns the HMAC of a statement about this inquiry. Other releases sign the same words.
func (q inquiry) sign(key []byte, statement string) []byte {
	mac := hmac.New(sha256.New, key)
	_, _ = fmt.Fprintf(mac, "edged knock %x of node %d: %s", q.Nonce, q.Node, statement) // A hash takes every write.
	return mac.Sum(nil)
}

func (q inquiry) proof(secret metadata.SecretSum) []byte {
	return q.sign(secret[:], "it has the secret")
}

func (q inquiry) clusterProof(c record.ClusterID) []byte { return q.sign(c[:], "this is the cluster") }

func (q inquiry) notice(secret metadata.SecretSum, c record.ClusterID, by record.NodeID) []byte {
	return q.sign(secret[:], fmt.Sprintf("node %d says that it was removed from cluster %x", by, c[:]))
}

// send asks the question, and closes the connection.
func (q inquiry) send(nc net.Conn) (a inquiryAnswer, err error) {
	defer func() { _ = nc.Close() }() // The answer is complete or has failed by then.
	question, err := json.Marshal(q)
	if err := errors.Join(err, nc.SetDeadline(time.Now().Add(callTimeout))); err != nil {
		return a, err
	}
	if _, err := nc.Write(append([]byte(InquiryMagic), question...)); err != nil {
		return a, err
	}
	err = json.NewDecoder(io.LimitReader(nc, maxInquiryBytes)).Decode(&a)
	return a, err
}

// Door is what a node knows about a connection on which somebody inquires.
type Door struct {
	Host  string // Host is the address of the other end.
	Local bool   // Local is true if the other end is on this machine.
	Open  bool   // Open is true if this node asks other nodes for no credentials.
	// Paired is true if the cluster locks out every removed node, and not only a stolen one.
	Paired bool
	// Secrets are the sums of the cluster's present secrets, and of those that it has replaced.
	Secrets []metadata.SecretSum
}

// ServeInquiry answers an inquiry, and closes the connection. The magic has not been read yet.
func (g *Guard) ServeInquiry(nc net.Conn, door Door) error {
	defer func() { _ = nc.Close() }() // The answer is written or has failed by then.
	if err := nc.SetDeadline(time.Now().Add(callTimeout)); err != nil {
		return err
	}
	if _, err := io.CopyN(io.Discard, nc, int64(len(InquiryMagic))); err != nil {
		return err
	}
	var q inquiry
	if err := json.NewDecoder(io.LimitReader(nc, maxInquiryBytes)).Decode(&q); err != nil {
		return err
	}
	answer, err := json.Marshal(g.answerInquiry(q, door))
	if err != nil {
		return err
	}
	_, err = nc.Write(answer)
	return err
}

// answerInquiry decides the answer to an inquiry. A node that has no cluster or has stopped says only who it is.
func (g *Guard) answerInquiry(q inquiry, door Door) inquiryAnswer {
	self := g.self()
	a := inquiryAnswer{Node: self.Node, Open: door.Open}
	if self.Cluster.IsZero() || g.stop.Load() != nil {
		return a
	}
	for _, c := range self.ancestry() {
		a.Clusters = append(a.Clusters, q.clusterProof(c))
	}
	switch m := q.Rival; {
	case m == nil:
	case self.isRelative(m.From):
		a.Rival = g.answerCopy(self, *m, door)
	case m.From.Cluster == self.Cluster && g.isOtherHalf(self, q, m.From.Members...):
		a.Rival = g.answerHalf(self, *m)
	}
	a.Removed = g.node.KeepsOut(q.Node)
	a.Half = g.isOtherHalf(self, q, Member{Node: q.Node})
	if a.Removed || a.Rival != nil {
		g.node.Excuse(door.Host)
	}
	if !a.Removed || a.Half {
		return a
	}
	i := slices.IndexFunc(door.Secrets, func(s metadata.SecretSum) bool { return hmac.Equal(q.Proof, q.proof(s)) })
	if i >= 0 {
		a.Notice = q.notice(door.Secrets[i], self.Cluster, self.Node)
	}
	// The notice stops the node. Its records are worth saving unless a thief has written them.
	isStopped := a.Notice != nil && door.Paired && !g.node.Picture().Ledger().RetiredFor(q.Node)
	switch {
	case !isStopped:
		g.sight(door.Host, removedRuns(q.Name, door.Host), 0)
	case !q.Drained:
		g.noteLockedOut(q, door)
	}
	return a
}

// noteLockedOut keeps the problem about a returned node that can no longer report its records.
func (g *Guard) noteLockedOut(q inquiry, door Door) {
	r := returned{Member: Member{Node: q.Node, Addr: door.Host}, Records: uncounted}
	if len(q.Name) <= maxInquiredText && len(q.Dir) <= maxInquiredText {
		r.Name, r.Dir = q.Name, q.Dir
	}
	dir := cmp.Or(r.Dir, defaultDir)
	r.TLS = pairedTLS(dir).afterRemoval(dir)
	_ = g.noteReturned(r) // The event remains, and the node inquires no more.
}

// answerCopy notes a copy without credentials. A copy on another machine learns only the name of this node.
func (g *Guard) answerCopy(self Party, m Message, door Door) *Message {
	if g.ledger.Load().surrenderOf(m.From) != nil {
		return nil
	}
	m.From.Members = m.From.Members[:min(len(m.From.Members), metadata.MaxNodes)]
	taken := g.meet(self, Message{From: m.From, History: m.History, Taken: m.Taken}, false)
	if door.Local {
		return &Message{From: self.withoutAdmin(), Taken: taken}
	}
	named := Party{
		Member:       Member{Node: self.Node, Name: self.Name},
		Cluster:      self.Cluster,
		RestoredFrom: self.RestoredFrom,
	}
	return &Message{From: named}
}

// AskRemoved asks the node at the other end whether this node was removed, and closes the connection. This node stops
// if the answer is proven: by its present secret, or by a connection on which the other end has shown a node's
// certificate. It reports whether the other node is of this cluster, and has not removed this node.
func (g *Guard) AskRemoved(nc net.Conn, asked Member, secret *metadata.SecretSum, certified bool) (isMember bool) {
	self := g.self()
	q := g.newInquiry(self)
	if secret != nil {
		q.Proof = q.proof(*secret)
		q.Dir = self.Dir
	}
	a, err := q.send(nc)
	if err != nil || !a.isOfCluster(q, self.Cluster) || a.Node == self.Node {
		return false
	}
	signed := secret != nil && hmac.Equal(a.Notice, q.notice(*secret, self.Cluster, a.Node))
	switch {
	case !a.Removed:
		return !g.node.KeepsOut(a.Node)
	case a.Half:
		g.suspect(Peer{Member: Member{Addr: asked.Addr}, kind: otherHalf})
	case signed || certified:
		g.Removed(Member{Node: a.Node, Addr: asked.Addr})
	default:
		what := asked.text() + " says that this node was removed, but cannot prove it, so this node goes on."
		const do = "Switch this node off if `edgectl node list` there does not show it"
		g.sight(asked.Addr, finding.Failed(finding.Split, what, do), 0)
	}
	return false
}

// inquireAt connects to an address without credentials, and inquires.
func (g *Guard) inquireAt(ctx context.Context, addr string, q inquiry) (inquiryAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	nc, err := g.node.Dial(ctx, addr)
	if err != nil {
		return inquiryAnswer{}, err
	}
	return q.send(nc)
}

// visitOriginal calls an address that the original of this restored copy had. It inquires first, because a node shows
// each call that it refuses as a problem. It returns who has answered a message, or the zero Party.
func (g *Guard) visitOriginal(ctx context.Context, addr string) Party {
	self := g.self()
	q := g.newInquiry(self)
	a, err := g.inquireAt(ctx, addr, q)
	if err != nil {
		return g.exchange(ctx, addr)
	}
	knows := func(c record.ClusterID) bool {
		return slices.ContainsFunc(a.Clusters, func(proof []byte) bool { return hmac.Equal(proof, q.clusterProof(c)) })
	}
	isRelative := !knows(self.Cluster) && slices.ContainsFunc(self.RestoredFrom, knows)
	if !isRelative {
		return Party{}
	}
	if a.Open || g.node.HasCredentials() {
		if from := g.exchange(ctx, addr); !from.Cluster.IsZero() {
			return from
		}
	}
	g.introduce(ctx, addr, self)
	return Party{}
}

// introduce tells the original about this copy by an inquiry.
func (g *Guard) introduce(ctx context.Context, addr string, self Party) {
	q := g.newInquiry(self)
	restores := slices.DeleteFunc(slices.Clone(g.ledger.Load().History), func(s Split) bool { return !s.isRestore() })
	q.Rival = &Message{From: self.withoutAdmin(), History: restores}
	for _, r := range g.currentRivals() {
		if r.Cluster != self.Cluster {
			q.Rival.Taken = r.ours.result()
		}
	}
	a, err := g.inquireAt(ctx, addr, q)
	if err != nil || a.Rival == nil || !self.isRelative(a.Rival.From) {
		return
	}
	from := a.Rival.From
	if from.Addr == "" {
		from.Addr = addr
	}
	g.meet(self, Message{From: from, Taken: a.Rival.Taken}, false)
}
