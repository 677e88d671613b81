// Package forwarded reads the headers by which a proxy marks an HTTP request that it passes on.
package forwarded

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// addressHeaders hold lists of addresses. The header Forwarded holds them in its parameter "for".
var addressHeaders = []string{"X-Forwarded-For", "X-Real-Ip", "Cf-Connecting-Ip", "True-Client-Ip", "X-Client-Ip"}

// markHeaders show a proxy, even if it names no sender.
var markHeaders = []string{"Forwarded", "Via", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Server"}

// Senders returns the addresses that proxies name as the senders of a request, or nil if the request has no header of a
// proxy. The invalid address stands for a sender that is not named, or whose address cannot be read.
//
// Any client can write these headers, so they may only take rights away.
func Senders(h http.Header) (all []netip.Addr) {
	for _, name := range addressHeaders {
		for _, line := range h[name] {
			for text := range strings.SplitSeq(line, ",") {
				all = append(all, parse(text))
			}
		}
	}
	for _, line := range h["Forwarded"] {
		for pair := range strings.FieldsFuncSeq(line, func(r rune) bool { return r == ',' || r == ';' }) {
			if key, text, _ := strings.Cut(strings.TrimSpace(pair), "="); strings.EqualFold(key, "for") {
				all = append(all, parse(text))
			}
		}
	}
	isMarked := slices.ContainsFunc(markHeaders, func(name string) bool { return len(h[name]) > 0 })
	if len(all) == 0 && isMarked {
		return []netip.Addr{{}}
	}
	return all
}

// parse reads an address, which may have quotes, brackets and a port. RFC 7239 lets a proxy hide the port by a name.
func parse(text string) netip.Addr {
	text = strings.Trim(text, " \t\"")
	if host, _, err := net.SplitHostPort(text); err == nil {
		text = host
	}
	addr, _ := netip.ParseAddr(strings.Trim(text, "[]")) // An error gives the invalid address.
	return addr.Unmap().WithZone("")
}
