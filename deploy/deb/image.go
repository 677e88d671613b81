package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const (
	// imageName means the same to Docker, podman and containerd, and no public registry can answer for it. podman loads
	// only archives with one name, so the version is a label.
	imageName = "localhost/edged:latest"
	imageUser = 65532
	imageData = "var/lib/edged"
	// imageEdgectl is a link to the edged beside it.
	imageEdgectl = "usr/bin/edgectl"
)

var imagePlatforms = map[string]v1.Platform{
	"armv6": {OS: "linux", Architecture: "arm", Variant: "v6"},
	"armv7": {OS: "linux", Architecture: "arm", Variant: "v7"},
	"arm64": {OS: "linux", Architecture: "arm64"},
	"amd64": {OS: "linux", Architecture: "amd64"},
}

// tree is the files of a tar archive by their names. A name that ends in a slash is a directory.
type tree map[string][]byte

// packImages writes an OCI archive with all platforms, and one for each. Docker's classic image store needs those: it
// cannot choose among platforms.
func packImages(root, version, date, out string, platforms []string) error {
	p, err := newPacking(root, version, date, out)
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(p.made) }()
	shared, err := p.sharedFiles(platforms[0])
	if err != nil {
		return err
	}
	images := map[string]v1.Image{}
	for _, name := range platforms {
		if images[name], err = p.image(name, shared); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := p.writeArchive("edged-"+version+"-image-"+name+".tar", map[string]v1.Image{name: images[name]}); err != nil {
			return err
		}
	}
	return p.writeArchive("edged-"+version+"-image.tar", images)
}

// sharedFiles returns the layer that all platforms have in common. Certificates and zones come from pinned modules and
// from Go, never from this machine.
func (p *packing) sharedFiles(platform string) (v1.Layer, error) {
	files := tree{
		"etc/passwd":    fmt.Appendf(nil, "root:x:0:0::/:/sbin/nologin\nedged:x:%d:%[1]d::/%s:/sbin/nologin\n", imageUser, imageData),
		"etc/group":     fmt.Appendf(nil, "root:x:0:\nedged:x:%d:\n", imageUser),
		imageData + "/": nil,
		"tmp/":          nil,
	}
	var roots []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil { // a PEM file cannot say that a root is distrusted after some date
			roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	files["etc/ssl/certs/ca-certificates.crt"] = roots
	var errs [4]error
	files["etc/edged/edged.toml"], errs[0] = os.ReadFile(filepath.Join(p.root, "deploy", "systemd", "edged.toml"))
	files["usr/share/doc/edged/copyright"], errs[1] = os.ReadFile(filepath.Join(p.root, "deploy", "deb", "copyright"))
	licences, err := p.licences(platform)
	if err != nil {
		return nil, err
	}
	const notices = "THIRD-PARTY-LICENSES.gz"
	if err := p.compress(notices, licences); err != nil {
		return nil, err
	}
	files["usr/share/doc/edged/"+notices], errs[2] = os.ReadFile(filepath.Join(p.made, notices))
	errs[3] = files.addZones()
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	return p.layer(files)
}

func (t tree) addZones() error {
	goroot, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return err
	}
	zones, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(goroot)), "lib", "time", "zoneinfo.zip"))
	if err != nil {
		return fmt.Errorf("the time zones come with Go from https://go.dev/dl/: %w", err)
	}
	defer func() { _ = zones.Close() }()
	return t.add("usr/share/zoneinfo", zones)
}

// add copies all files of from into the directory dir.
func (t tree) add(dir string, from fs.FS) error {
	return fs.WalkDir(from, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			t[path.Join(dir, name)], err = fs.ReadFile(from, name)
		}
		return err
	})
}

// tar returns the files and their directories, in the order of their names and all with the same time.
func (t tree) tar(date time.Time) ([]byte, error) {
	all := maps.Clone(t)
	for name := range t {
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			all[dir+"/"] = nil
		}
	}
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		h := tar.Header{Name: name, Mode: 0o644, Size: int64(len(all[name])), ModTime: date}
		switch {
		case name == imageData+"/": // a new volume copies this; a container with any other user id is in group 0
			h.Mode, h.Uid = 0o770, imageUser
		case name == imageEdgectl:
			h.Typeflag = tar.TypeSymlink
			h.Linkname = "edged"
			h.Mode = 0o777
		case name == "tmp/":
			h.Mode = 0o1777
		case strings.HasSuffix(name, "/"), strings.HasPrefix(name, "usr/bin/"):
			h.Mode = 0o755
		}
		if err := w.WriteHeader(&h); err != nil {
			return nil, err
		}
		if _, err := w.Write(all[name]); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return b.Bytes(), err
}

func (p *packing) layer(files tree) (v1.Layer, error) {
	b, err := files.tar(p.date)
	if err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b)), nil }
	return tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
}

func (p *packing) image(platform string, shared v1.Layer) (v1.Image, error) {
	on, ok := imagePlatforms[platform]
	if !ok {
		return nil, errors.New("there is no image for this platform")
	}
	program, err := os.ReadFile(filepath.Join(p.bin, "linux-"+platform, "edged"))
	if err != nil {
		return nil, err
	}
	programs, err := p.layer(tree{"usr/bin/edged": program, imageEdgectl: nil})
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	base, err = mutate.ConfigFile(base, &v1.ConfigFile{
		OS: on.OS, Architecture: on.Architecture, Variant: on.Variant, Created: v1.Time{Time: p.date},
		RootFS: v1.RootFS{Type: "layers"}, Config: p.imageConfig(),
	})
	if err != nil {
		return nil, err
	}
	made := v1.History{Created: v1.Time{Time: p.date}, CreatedBy: "make image"}
	return mutate.Append(base, mutate.Addendum{Layer: shared, History: made}, mutate.Addendum{Layer: programs, History: made})
}

func (p *packing) imageConfig() v1.Config {
	return v1.Config{
		Entrypoint: []string{"/usr/bin/edged"},
		User:       fmt.Sprintf("%d:%[1]d", imageUser), // Kubernetes checks runAsNonRoot only for numbers
		WorkingDir: "/" + imageData,
		Env: []string{
			"PATH=/usr/bin", "container=oci", "EDGED_CONFIG=/etc/edged/edged.toml", "EDGED_DATA_DIR=/" + imageData,
			"EDGED_HTTP_ADDR=:7480", // a published port does not reach loopback
		},
		Volumes:      map[string]struct{}{"/" + imageData: {}},
		ExposedPorts: map[string]struct{}{"1883/tcp": {}, "7400/tcp": {}, "7480/tcp": {}, "7946/tcp": {}, "7946/udp": {}, "9092/tcp": {}},
		// This is Docker's extension of the OCI config, so the files in deploy/container repeat it.
		Healthcheck: &v1.HealthConfig{
			Test: []string{"CMD", "/usr/bin/edged", "health"}, Interval: 30 * time.Second, Timeout: 15 * time.Second,
			StartPeriod: 5 * time.Minute, Retries: 3,
		},
		Labels: map[string]string{"org.opencontainers.image.title": "edged", "org.opencontainers.image.version": p.version},
	}
}

// writeArchive writes images, by their platforms, as an OCI layout with the manifest.json of `docker save` beside it.
func (p *packing) writeArchive(name string, images map[string]v1.Image) error {
	var index v1.ImageIndex = empty.Index
	var docker tarball.Manifest
	for _, platform := range slices.Sorted(maps.Keys(images)) {
		on := imagePlatforms[platform]
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: images[platform], Descriptor: v1.Descriptor{Platform: &on}})
		m, err := images[platform].Manifest()
		if err != nil {
			return err
		}
		d := tarball.Descriptor{Config: "blobs/sha256/" + m.Config.Digest.Hex, RepoTags: []string{imageName}}
		if len(images) > 1 {
			d.RepoTags[0] += "-" + platform
		}
		for _, l := range m.Layers {
			d.Layers = append(d.Layers, "blobs/sha256/"+l.Digest.Hex)
		}
		docker = append(docker, d)
	}
	named := mutate.IndexAddendum{Add: index, Descriptor: v1.Descriptor{
		Annotations: map[string]string{"io.containerd.image.name": imageName, "org.opencontainers.image.ref.name": imageName},
	}}
	dir := filepath.Join(p.made, name)
	if _, err := layout.Write(dir, mutate.AppendManifests(empty.Index, named)); err != nil {
		return err
	}
	manifest, err := json.Marshal(docker)
	if err != nil {
		return err
	}
	files := tree{"manifest.json": manifest}
	if err := files.add(".", os.DirFS(dir)); err != nil {
		return err
	}
	b, err := files.tar(p.date)
	if err != nil {
		return err
	}
	fmt.Println(filepath.Join(p.out, name))
	return os.WriteFile(filepath.Join(p.out, name), b, 0o644)
}
