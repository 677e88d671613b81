package web

import (
	"bytes"
	"embed"
	"net/http"
	"path"
)

// pageFiles are the status page, its style and its scripts. The first line of a script says what it does.
//
//go:embed page.html page
var pageFiles embed.FS

// pagePolicy allows the node's own files and requests, and no script or style inside the page.
const pagePolicy = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; " +
	"img-src data:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"

// pageTypes does not depend on the system's table of types: a browser refuses a script of another type.
var pageTypes = map[string]string{".html": "text/html", ".css": "text/css", ".js": "text/javascript"}

func (s *Server) page(w http.ResponseWriter, r *http.Request) {
	name := "page.html"
	if file := r.PathValue("file"); file != "" {
		name = "page/" + file
	}
	body, err := pageFiles.ReadFile(name)
	if err != nil {
		refuse(w, http.StatusNotFound, "the page has no file %.80q", name)
		return
	}
	h := w.Header()
	h.Set("Content-Type", pageTypes[path.Ext(name)]+"; charset=utf-8")
	h.Set("Content-Security-Policy", pagePolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-cache")
	_, _ = w.Write(withoutComments(body)) // a client that has left needs none
}

// withoutComments drops indentation and comment lines, and keeps the line numbers. So no string or /* comment may span lines.
func withoutComments(file []byte) []byte {
	out := make([]byte, 0, len(file))
	for line := range bytes.Lines(file) {
		if line = bytes.TrimLeft(line, " "); bytes.HasPrefix(line, []byte("//")) || bytes.HasPrefix(line, []byte("/*")) {
			line = []byte("\n")
		}
		out = append(out, line...)
	}
	return out
}
