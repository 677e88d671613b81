package web

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestPage_isSmallAndAllowsNoInlineScript(t *testing.T) {
	s, err := New(Config{Hosts: func() []string { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	get := func(name string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/"+name, nil))
		return w
	}
	names, err := fs.Glob(pageFiles, "page/*")
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}
	size := 0
	for _, name := range append(names, "") {
		w := get(name)
		size += w.Body.Len()
		policy := w.Header().Get("Content-Security-Policy")
		if w.Code != http.StatusOK || !strings.HasPrefix(w.Header().Get("Content-Type"), "text/") ||
			!strings.Contains(policy, "script-src 'self';") || strings.Contains(policy, "unsafe") {
			t.Errorf("/%s: %d, %v", name, w.Code, w.Header())
		}
	}
	if size > 60_000 {
		t.Errorf("the page and its files have %d bytes", size)
	}
	if w := get("page/missing.js"); w.Code != http.StatusNotFound {
		t.Errorf("a file that does not exist: %d", w.Code)
	}
}
