package edgectl

import (
	"fmt"

	"edged/client"
	"edged/node/security/pairing"
	"edged/record"

	"github.com/urfave/cli/v2"
)

// askLockout returns how the cluster locks out removed nodes. With the id of a removed node it waits briefly for the
// outcome. Without an answer it returns the zero value.
func askLockout(c *cli.Context, cl client.Admin, removed record.NodeID) pairing.LockoutState {
	ctx, cancel := countContext(c)
	defer cancel()
	state, _ := pairing.Lockout.Call(ctx, cl, removed)
	return state
}

// lockoutLines says what has become of the keys of a removed node. planned is the answer from before the removal,
// because a node that has removed itself answers no more.
func lockoutLines(c *cli.Context, cl client.Admin, planned pairing.LockoutState, removed record.NodeID) []string {
	if !planned.Automatic {
		return nil
	}
	lines := []string{"The cluster now locks out the removed keys. `edgectl status` reports them until that is done."}
	if askLockout(c, cl, removed).Done {
		lines = []string{"The cluster has locked out the removed keys, and has a new secret."}
	}
	if planned.NewAuthority {
		lines = append(lines,
			"Devices keep working under the new certificate authority. A certificate that the cluster has never seen "+
				"needs `edgectl cert allow FILE`.",
			"To do: make a backup, and save the keys again, as the guide to backups says.")
	}
	return lines
}

// cardText says what a removal without --stolen leaves on the card of a node, and what to do about that.
func cardText(lockout pairing.LockoutState, id record.NodeID) string {
	if lockout.Automatic {
		return fmt.Sprintf("The cluster then locks out the keys on its card. The data there can still be read. "+
			"If the card was stolen, run `edgectl node remove --stolen %d`.", id)
	}
	if lockout.OwnersKeys {
		return "This removal locks nothing out, because the card has the keys of the image. Erase the card, after " +
			"`edgectl put-back` has compared it with the cluster. " + pairing.OwnersRemedy + "."
	}
	return fmt.Sprintf("Its card must be erased, after `edgectl put-back` has compared it with the cluster: this "+
		"removal changes no key, so any key on the card still opens the cluster, and the data can be read. "+
		"If the card is out of your hands, run `edgectl node remove --stolen %d`.", id)
}
