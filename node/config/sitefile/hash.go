package sitefile

import (
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"edged/internal/rights"
)

var (
	// mechanismBits has the number in the name of each mechanism.
	mechanismBits = map[rights.Mechanism]string{rights.SHA256: "256", rights.SHA512: "512"}
	// hashSyntax is that of RFC 5803, which PostgreSQL uses too.
	hashSyntax = regexp.MustCompile(`^SCRAM-SHA-(256|512)\$(\d{1,7}):([^$]+)\$([^:]+):(.+)$`)

	errNoHash = errors.New("this is no hash that `edgectl user hash` prints")
)

// Hash returns the keys of a password as the value of password-hash.
func Hash(keys []rights.Key) string {
	var words []string
	text := base64.StdEncoding.EncodeToString
	for _, k := range keys {
		words = append(words, fmt.Sprintf("SCRAM-SHA-%s$%d:%s$%s:%s",
			mechanismBits[k.Mechanism], k.Iterations, text(k.Salt), text(k.Stored), text(k.Server)))
	}
	return strings.Join(words, " ")
}

func parseHash(text string) (keys []rights.Key, _ error) {
	for word := range strings.FieldsSeq(text) {
		key, isKey := parseKey(word)
		isRepeat := slices.ContainsFunc(keys, func(k rights.Key) bool { return k.Mechanism == key.Mechanism })
		if !isKey || isRepeat {
			return nil, errNoHash
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errNoHash
	}
	return keys, nil
}

func parseKey(word string) (key rights.Key, isKey bool) {
	parts := hashSyntax.FindStringSubmatch(word)
	if parts == nil {
		return key, false
	}
	key.Mechanism = rights.SHA256
	if parts[1] == mechanismBits[rights.SHA512] {
		key.Mechanism = rights.SHA512
	}
	iterations, _ := strconv.ParseInt(parts[2], 10, 32) // The syntax allows only small numbers.
	key.Iterations = int32(iterations)
	var faults [3]error
	key.Salt, faults[0] = base64.StdEncoding.DecodeString(parts[3])
	key.Stored, faults[1] = base64.StdEncoding.DecodeString(parts[4])
	key.Server, faults[2] = base64.StdEncoding.DecodeString(parts[5])
	return key, errors.Join(faults[:]...) == nil
}
