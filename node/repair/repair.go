package repair

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"edged/internal/finding"
	"edged/node/metadata"
	"edged/record"
	"edged/storage"
)

// Directory is the data directory of a stopped node, read past all damage.
type Directory struct {
	*storage.Salvage
	fs   vfs.FS
	path string

	identity     storage.Identity
	identityLost bool
	meta         recovered
}

// Open reads a data directory and locks it until Close.
func Open(path string, fs vfs.FS) (*Directory, error) {
	s, err := storage.OpenSalvage(path, fs)
	if err != nil {
		return nil, err
	}
	d := &Directory{Salvage: s, fs: fs, path: path}
	d.identity, err = storage.ReadIdentity(path, fs)
	if d.identityLost = errors.Is(err, storage.ErrIdentityLost); err == nil || d.identityLost {
		err = d.recoverMetadata()
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return d, nil
}

// Picture is the metadata as far as it can be read. Logs whose names are lost are topics named recovered-GROUP.
func (d *Directory) Picture() *metadata.Picture { return d.meta.cluster.Picture() }

// MetadataLost reports whether the metadata may lack its newest changes.
func (d *Directory) MetadataLost() bool { return d.meta.incomplete }

// Holders names what each stored group holds, as far as that is known.
func (d *Directory) Holders() map[record.GroupID]string {
	names := map[record.GroupID]string{record.MetadataGroup: "metadata"}
	for _, t := range d.Picture().Topics() {
		for number, p := range t.Partitions {
			id, _ := d.Source(p)
			names[id] = record.TopicPartition{Topic: t.Name, Partition: int32(number)}.String()
		}
	}
	return names
}

// Source returns the stored group that has the log of a partition, and false if the partition is not on this node.
func (d *Directory) Source(p *metadata.Partition) (record.GroupID, bool) {
	if id, renamed := d.meta.sources[p.Group]; renamed {
		return id, true
	}
	return p.Group, d.replicaOf(p) != 0
}

func (d *Directory) replicaOf(p *metadata.Partition) record.ReplicaID {
	for _, r := range slices.Concat(p.Replicas, p.Removing) {
		if r.Node() == d.identity.Node || d.identity.Node == record.NoNode {
			return r
		}
	}
	return 0
}

// Needed returns what is wrong with a data directory, "" if nothing is. It reads all stored data.
func Needed(path string, fs vfs.FS) (why string, err error) {
	report, err := storage.Verify(fs, path)
	switch {
	case IsDamage(err):
		//nolint:gocritic // Writer and reader share the constant.
		why, _, _ = strings.Cut(err.Error(), "; "+finding.AdviseRepair)
		return why, nil
	case err != nil:
		return "", err
	case len(report.Problems) > 0:
		return report.Problems[0], nil
	}
	id, err := storage.ReadIdentity(path, fs)
	switch {
	case errors.Is(err, storage.ErrIdentityLost):
		return err.Error(), nil
	case err == nil && report.Groups == 0 && !id.Cluster.IsZero():
		return "the cluster's metadata is gone", nil
	}
	return "", err
}

// IsDamage reports whether an error of storage.Open is one that Open gets past.
func IsDamage(err error) bool {
	return errors.Is(err, storage.ErrDamaged) || errors.Is(err, storage.ErrLostTail) || errors.Is(err, storage.ErrNotOurs)
}

// CheckAlone returns record.ErrRefused unless the directory is that of the only node of its cluster.
func (d *Directory) CheckAlone() error {
	const replace = "a node that has forgotten entries or votes must not take part again. " +
		"Move the directory away, paste the line of `edgectl pair` here " +
		"(with join in the settings file, start edged instead), " +
		"and run `edgectl node remove` for the old node: the others copy their replicas to the new one. `edgectl dump` still reads this directory"
	if d.meta.shared {
		return fmt.Errorf("%s belongs to a cluster of several nodes: %s: %w", d.path, replace, record.ErrRefused)
	}
	if members := d.savedMembers(); d.meta.incomplete && members != "" {
		return fmt.Errorf("%s has lost part of its metadata, and its file members names other nodes (%s); delete that file only if they were removed from the cluster. Otherwise: %s: %w",
			d.path, members, replace, record.ErrRefused)
	}
	if d.identity.Cluster.IsZero() {
		return fmt.Errorf("%s does not say which node and cluster it belongs to; read it with `edgectl dump`, and start edged with an empty directory: %w", d.path, record.ErrRefused)
	}
	return nil
}

// savedMembers returns the first addresses of other nodes that gossip has saved.
func (d *Directory) savedMembers() string {
	f, err := d.fs.Open(d.fs.PathJoin(d.path, "members"))
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }() // it was only read
	b, _ := io.ReadAll(io.LimitReader(f, 256))
	return strings.Join(strings.Fields(string(b)), ", ")
}

// Repair carries out a plan of this directory. Only Close may follow.
func (d *Directory) Repair(p *Plan) error {
	if err := d.CheckAlone(); err != nil {
		return err
	}
	if d.identityLost {
		if err := d.RestoreIdentity(d.identity); err != nil {
			return err
		}
	}
	lines, summary := p.report(d.fs.PathBase(p.Aside))
	return d.Replace(lines, func(to *storage.Store) error {
		if err := d.rewrite(to, p); err != nil {
			return err
		}
		return d.saveSummary(summary)
	})
}
