package pairing

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"edged/node/board"
	"edged/transport/secure"
)

// Directories in the data directory. A join writes draftDir, and commits by renaming it to nextDir. Finish then moves
// the old node's files aside, and renames nextDir to Dir. So after a power cut the node is the old one, or it joins.
const (
	Dir         = "pairing"
	draftDir    = "pairing.new"
	nextDir     = "pairing.next"
	asidePrefix = "before-join-"
)

// Files in Dir. The authority's have the names that edgectl cert uses.
const (
	CAFile       = "ca.crt"
	CAKeyFile    = "ca.key"
	CertFile     = "node.pem"
	secretFile   = "secret"
	settingsFile = "settings.json"
)

const maxFileBytes = 1 << 20

// Result is what pairing has given a node.
type Result struct {
	// Settings are values by the name of the setting. Files are relative to the result's directory.
	Settings map[string][]string `json:"settings"`
	// Aside is the directory, in the data directory, with what the node held before it joined.
	Aside string `json:"aside,omitempty"`

	files map[string][]byte // to be written
}

// Set sets a setting.
func (r *Result) Set(name string, values ...string) {
	if r.Settings == nil {
		r.Settings = map[string][]string{}
	}
	r.Settings[name] = values
}

func (r *Result) setFile(name string, content []byte, settings ...string) {
	if r.files == nil {
		r.files = map[string][]byte{}
	}
	r.files[name] = content
	for _, s := range settings {
		r.Set(s, name)
	}
}

// SetSecrets sets the cluster secrets.
func (r *Result) SetSecrets(secrets [][]byte) {
	var text []byte
	for _, s := range secrets {
		text = append(base64.StdEncoding.AppendEncode(text, s), '\n')
	}
	r.setFile(secretFile, text, "cluster-secret-file")
}

// SetCertificate sets the authority's certificate, and the node's as Issue returns it.
func (r *Result) SetCertificate(ca, cert []byte) {
	r.setFile(CAFile, ca, "tls-ca")
	r.setFile(CertFile, cert, "tls-cert", "tls-key")
}

// SetAuthorityKey makes this node the one that signs certificates.
func (r *Result) SetAuthorityKey(key []byte) { r.setFile(CAKeyFile, key) }

// Read returns the result in a data directory and its directory, which is "" if the node was never paired. A committed
// join counts, also before Finish.
func Read(dataDir string) (r Result, dir string, err error) {
	for _, name := range []string{nextDir, Dir} {
		dir = filepath.Join(dataDir, name)
		if _, err := os.Stat(dir); err != nil { // also for an account that cannot enter the data directory
			continue
		}
		b, err := board.ReadFile(filepath.Join(dir, settingsFile), maxFileBytes)
		if errors.Is(err, fs.ErrNotExist) && name == Dir { // the first Save was cut off
			break
		}
		if err == nil {
			err = json.Unmarshal(b, &r)
		}
		if err != nil {
			return Result{}, "", fmt.Errorf("%s cannot be read: %w", filepath.Join(dir, settingsFile), err)
		}
		return r, dir, nil
	}
	return Result{}, "", nil
}

// ReadAuthority reads ca.crt and ca.key in a directory.
func ReadAuthority(dir string) (p secure.Pair, err error) {
	if p.Key, err = board.ReadFile(filepath.Join(dir, CAKeyFile), maxFileBytes); err == nil {
		p.Cert, err = board.ReadFile(filepath.Join(dir, CAFile), maxFileBytes)
	}
	return p, err
}

// Save stores the result of a node that stays in its cluster.
func (r Result) Save(dataDir string) error { return r.write(filepath.Join(dataDir, Dir)) }

// write makes the files durable, and then the settings that name them.
func (r Result) write(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	for name, content := range r.files {
		if err := board.ReplaceFile(filepath.Join(dir, name), content); err != nil {
			return err
		}
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = syncDirs(dir)
	}
	if err == nil {
		err = board.ReplaceFile(filepath.Join(dir, settingsFile), append(b, '\n'))
	}
	if err != nil {
		return err
	}
	return syncDirs(dir, filepath.Dir(dir))
}

// Commit stores the result of a node that joins another cluster at its next start. It returns where the node's present
// data will be.
func (r Result) Commit(dataDir string) (aside string, err error) {
	for i := 1; r.Aside == ""; i++ {
		name := fmt.Sprint(asidePrefix, i)
		if _, err := os.Lstat(filepath.Join(dataDir, name)); err != nil {
			r.Aside = name
		}
	}
	draft := filepath.Join(dataDir, draftDir)
	if err = os.RemoveAll(draft); err == nil {
		err = r.write(draft)
	}
	if err == nil {
		err = os.Rename(draft, filepath.Join(dataDir, nextDir))
	}
	if err != nil {
		return "", errors.Join(err, os.RemoveAll(draft))
	}
	_ = syncDirs(dataDir) // the join is committed; Finish syncs again before it moves anything
	return filepath.Join(dataDir, r.Aside), nil
}

// staying are the entries of a data directory that belong to no node. Hidden ones stay too.
var staying = []string{nextDir, "lost+found", "reserve"}

// Finish completes a committed join, if there is one. The store must be closed. It may be cut off and called again.
func Finish(dataDir string) error {
	r, dir, err := Read(dataDir)
	if err != nil || filepath.Base(dir) != nextDir {
		return err
	}
	aside := filepath.Join(dataDir, r.Aside)
	entries, err := os.ReadDir(dataDir)
	if err := errors.Join(err, os.MkdirAll(aside, 0o750), syncDirs(dataDir)); err != nil {
		return err
	}
	for _, e := range entries {
		name := e.Name()
		if slices.Contains(staying, name) || strings.HasPrefix(name, asidePrefix) || strings.HasPrefix(name, ".") {
			continue
		}
		if err := os.Rename(filepath.Join(dataDir, name), filepath.Join(aside, name)); err != nil {
			return fmt.Errorf("the old data cannot be set aside for the join: %w", err)
		}
	}
	if err := syncDirs(aside, dataDir); err != nil {
		return err
	}
	if err := os.Rename(dir, filepath.Join(dataDir, Dir)); err != nil {
		return err
	}
	return syncDirs(dataDir)
}

func syncDirs(dirs ...string) error {
	for _, dir := range dirs {
		f, err := os.Open(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}
