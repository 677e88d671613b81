package trust

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"edged/internal/finding"
	"edged/node/board"
	"edged/node/config"
	"edged/node/metadata"
)

// secretFile stores the gossip key from the metadata, and the hashes of the keys that it replaces. A starting node
// needs the key before it has read its metadata. The file can serve as the cluster-secret-file of a new node.
const (
	secretFile    = "cluster-secret"
	replacedMark  = "# replaces "
	maxSecretFile = 128 << 10 // bytes; metadata.MaxReplaced lines fit
)

// secretOverlap is how long a replaced key is still accepted, for nodes that learn of the new one later.
const secretOverlap = time.Second

// gossipKeys returns the keys of cluster-secret-file, with the current secret substituted for each replaced key.
func gossipKeys(file [][]byte, r *metadata.Revocations) (keys [][]byte) {
	for _, k := range file {
		if slices.Contains(r.Replaced, metadata.SecretSum(sha256.Sum256(k))) {
			k = r.Secret
		}
		if !slices.ContainsFunc(keys, func(old []byte) bool { return slices.Equal(old, k) }) {
			keys = append(keys, k)
		}
	}
	return keys
}

// GossipKeys returns the gossip keys, the primary one first. file has the keys of cluster-secret-file.
func (tr *Trust) GossipKeys(file [][]byte) [][]byte { return gossipKeys(file, tr.replaced.Load()) }

// ReadSecret loads the secret that the previous run saved.
func (tr *Trust) ReadSecret() error {
	r := &metadata.Revocations{}
	tr.replaced.Store(r)
	if tr.Dir == "" {
		return nil
	}
	b, err := tr.Data.Read(secretFile, maxSecretFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	keys, err := config.ParseSecrets(string(b))
	if err != nil {
		return fmt.Errorf("%s: %w", secretFile, err)
	}
	r.Secret = keys[0]
	for line := range strings.Lines(string(b)) {
		if sum, ok := strings.CutPrefix(strings.TrimSpace(line), replacedMark); ok {
			var s metadata.SecretSum
			if _, err := hex.Decode(s[:], []byte(sum)); err != nil {
				return fmt.Errorf("%s: %w", secretFile, err)
			}
			r.Replaced = append(r.Replaced, s)
		}
	}
	return nil
}

func (tr *Trust) saveSecret(r *metadata.Revocations) error {
	var b strings.Builder
	b.WriteString("# The secret of the cluster. New nodes need it in their cluster-secret-file.\n")
	for _, sum := range r.Replaced {
		fmt.Fprintf(&b, "%s%x\n", replacedMark, sum)
	}
	b.WriteString(base64.StdEncoding.EncodeToString(r.Secret) + "\n")
	return board.ReplaceFile(filepath.Join(tr.Dir, secretFile), []byte(b.String()))
}

// replaceSecret switches to the key in the metadata. The previous keys are still accepted for secretOverlap.
func (tr *Trust) replaceSecret(before, now *metadata.Revocations) {
	if tr.Dir != "" {
		if err := tr.saveSecret(now); err != nil {
			tr.Logger.Warn("the new cluster secret cannot be saved for the next start", "err", err)
		}
	}
	tr.replaced.Store(now)
	tr.useSecrets(before)
	tr.Node.Note(board.EventConfig, "the cluster secret was changed")
}

// useSecrets gives gossip the current keys, and also the previous ones if before is not nil.
func (tr *Trust) useSecrets(before *metadata.Revocations) {
	file, err := tr.Settings().ClusterSecrets()
	if err == nil {
		keys := tr.GossipKeys(file)
		if before != nil {
			keys = append(keys, gossipKeys(file, before)...)
		}
		err = tr.gossip.SetKeys(keys)
	}
	if err != nil {
		tr.Logger.Warn("the cluster secret cannot be used", "err", err)
	}
}

// secretFindings returns the problems of cluster-secret-file. They do not affect this node, only new ones.
func (tr *Trust) secretFindings() (out []finding.Finding) {
	if tr.Settings().Paired("cluster-secret-file") { // pairing hands out the present secret
		return nil
	}
	r := tr.replaced.Load()
	file, err := tr.Settings().ClusterSecrets()
	if err == nil && slices.ContainsFunc(file, func(k []byte) bool { return slices.Contains(r.Replaced, metadata.SecretSum(sha256.Sum256(k))) }) {
		const what = "cluster-secret-file has a secret that was replaced, with which no new node can join"
		out = append(out, unusable(what, "copy "+filepath.Join(tr.Settings().DataDir, secretFile)+" over it"))
	}
	return out
}

// changeSecret gives the whole cluster a new gossip key. The key is replicated in the metadata, so all nodes must use
// TLS.
func (tr *Trust) changeSecret(ctx context.Context) error {
	file, err := tr.Settings().ClusterSecrets()
	if err != nil {
		return err
	}
	plain := tr.nodeKeys() == nil
	tr.peers.Renew(func(nc net.Conn) bool {
		plain = plain || encrypted(nc) == nil
		return false
	})
	switch {
	case len(file) == 0:
		return refuse("this cluster has no secret to change: set cluster-secret-file on each node")
	case tr.Settings().SignsItself():
		return refuse("the nodes are from one image, and a spare board would lack the new secret; " +
			"change cluster-secret-file by reloads, and flash the spare boards again")
	case plain:
		return refuse("the cluster secret cannot be sent to the other nodes, because not all of them speak TLS. Change it by hand: add the new one as a second line to cluster-secret-file on each node and reload, then make it the first line, then take the old one away")
	}
	cmd := &metadata.ChangeSecret{Secret: make([]byte, 32)}
	_, _ = rand.Read(cmd.Secret) // it never fails
	for _, k := range tr.GossipKeys(file) {
		cmd.Replaced = append(cmd.Replaced, sha256.Sum256(k))
	}
	for _, k := range file {
		if sum := metadata.SecretSum(sha256.Sum256(k)); !slices.Contains(cmd.Replaced, sum) {
			cmd.Replaced = append(cmd.Replaced, sum)
		}
	}
	if _, err := tr.Node.Propose(ctx, cmd); err != nil {
		return err
	}
	return tr.View.Await(ctx, func(*metadata.Picture) bool { return slices.Equal(tr.replaced.Load().Secret, cmd.Secret) })
}
