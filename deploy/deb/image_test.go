package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// packed returns an archive of one platform, whose program is a few bytes.
func packed(t *testing.T) string {
	t.Helper()
	p := packing{bin: t.TempDir(), out: t.TempDir(), made: t.TempDir(), version: "1.0", date: time.Unix(1e9, 0)}
	dir := filepath.Join(p.bin, "linux-armv6")
	err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(dir+"/edged", []byte("a"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	shared, err := p.layer(tree{imageData + "/": nil, "etc/a": nil, "etc/b": nil})
	if err != nil {
		t.Fatal(err)
	}
	image, err := p.image("armv6", shared)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.writeArchive("image.tar", map[string]v1.Image{"armv6": image}); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(p.out, "image.tar")
}

func TestImage_isTheSameEachTime(t *testing.T) {
	a, errA := os.ReadFile(packed(t))
	b, errB := os.ReadFile(packed(t))
	if err := errors.Join(errA, errB); err != nil || !bytes.Equal(a, b) {
		t.Fatalf("two archives differ: %v", err)
	}
	for r := tar.NewReader(bytes.NewReader(a)); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil || h.ModTime.Unix() != 1e9 {
			t.Fatalf("%+v has not the time of the commit: %v", h, err)
		}
	}
}

func TestImage_hasEdgectlAsALink(t *testing.T) {
	image, err := tarball.ImageFromPath(packed(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	files, err := io.ReadAll(mutate.Extract(image))
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(bytes.NewReader(files)); ; {
		h, err := r.Next()
		if err != nil {
			t.Fatalf("the image has no link from edgectl to edged: %v", err)
		}
		if h.Name == "usr/bin/edgectl" && h.Typeflag == tar.TypeSymlink && h.Linkname == "edged" {
			return
		}
	}
}

func TestImage_readsAsAnArchiveOfDocker(t *testing.T) {
	tag, err := name.NewTag(imageName)
	if err != nil {
		t.Fatal(err)
	}
	image, err := tarball.ImageFromPath(packed(t), &tag)
	if err != nil {
		t.Fatal(err)
	}
	c, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	if c.Variant != "v6" || c.Config.User != "65532:65532" || c.Config.Healthcheck == nil || !slices.Contains(c.Config.Env, "container=oci") {
		text, _ := json.Marshal(c) // for the message only
		t.Errorf("the config is %s", text)
	}
}
