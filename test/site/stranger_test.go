//go:build linux

package site

import (
	"context"
	"net/http"
	"strings"
)

// meetStranger points a client without a password at a machine whose node is about to start. The client posts to a topic
// that only the locked site has, so an empty node refuses it too. No node may ever acknowledge that client.
func (m *machine) meetStranger() {
	m.stranger.stop()
	tried, err := triedPrograms()
	m.site.check(err)
	if m == m.site.hub || m.programs != tried { // The stories do not look for the faults of the last release.
		return
	}
	url := "http://" + m.addr.HTTP + "/topics/" + plainTopic
	m.site.launch(m.stranger, "the stranger at "+m.name, func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("no password"))
		if err != nil {
			return err
		}
		response, err := httpClient.Do(request)
		if err != nil {
			return nil //nolint:nilerr // A node that is off is no news for the diary.
		}
		if response.StatusCode == http.StatusOK {
			m.site.t.Errorf("%s has acknowledged a client without a password", m.name)
		}
		return response.Body.Close()
	})
}
