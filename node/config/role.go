package config

import "strings"

// The values of Config.Role. A Config that a program has written without the field has the role data.
const (
	roleData    = "data"
	roleWitness = "witness"
)

// IsWitness reports whether the node only votes on the metadata, and holds no records.
func (c Config) IsWitness() bool { return strings.EqualFold(c.Role, roleWitness) }

func (v *validator) role() {
	if v.c.Role != "" && !v.c.IsWitness() && !strings.EqualFold(v.c.Role, roleData) {
		v.oneOf("role", v.c.Role, roleData, roleWitness)
	}
}
