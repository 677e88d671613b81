package embed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"edged/node"
	"edged/transport/wire"
)

func TestEmbed_takesItsSiteFileAndOnlyABlankSiteFailsWithAFaultyFile(t *testing.T) {
	t.Parallel()
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "site.toml")
	start := func(text string) (topics []wire.Topic, _ error) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		configure := func(c *node.Config) { c.SiteFile = file }
		e, err := node.Embed(t.Context(), node.EmbedOptions{Dir: dir, Configure: configure})
		if err != nil {
			return nil, err
		}
		md, err := e.Client.Admin().Metadata(t.Context(), []string{"frames"})
		return md.Topics, errors.Join(err, e.Close())
	}
	const faulty = "revision = 2\n[topic.frames]\npartitions = none\n"
	if _, err := start(faulty); !strings.Contains(fmt.Sprint(err), "site.toml:3:") {
		t.Errorf("a blank site starts with %v", err)
	}
	for _, text := range []string{"revision = 1\n[topic.frames]\npartitions = 3\n", faulty} {
		if topics, err := start(text); err != nil || len(topics) != 1 || len(topics[0].Partitions) != 3 {
			t.Errorf("with\n%s\nthe topics are %+v: %v", text, topics, err)
		}
	}
}
