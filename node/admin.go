package node

import "edged/internal/admin"

// AdminHandlers lists the calls that a node answers; see package admin.
func (b nativeBroker) AdminHandlers() []admin.Handler {
	return []admin.Handler{}
}
