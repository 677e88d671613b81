package nearest

import (
	"edged/internal/admin"
	"edged/record"
)

// List asks a running node for the offers by which it answers clients: its own, and those of the other nodes.
var List = admin.Define[struct{}, map[record.NodeID]Offer]("addresses", admin.Describe)
