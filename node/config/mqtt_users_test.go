package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMQTTUsers_areReadWholeOrRefused(t *testing.T) {
	c := Config{MQTTUsers: filepath.Join(t.TempDir(), "passwd")}
	for count, fits := range map[int]bool{10_000: true, 20_000: false} {
		var text strings.Builder
		for i := range count {
			fmt.Fprintf(&text, "device-%05d:$7$101$c2FsdHNhbHRzYWx0$%s==\n", i, strings.Repeat("A", 86))
		}
		if err := os.WriteFile(c.MQTTUsers, []byte(text.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		users, err := c.MQTTLogins()
		if (fits && len(users) != count) || (!fits && !strings.Contains(fmt.Sprint(err), "larger than 2 MiB")) {
			t.Errorf("of %d users it read %d: %v", count, len(users), err)
		}
	}
}
