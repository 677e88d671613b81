package loss

import "edged/internal/admin"

// List returns the losses that the status shows, of all nodes. Clear also ends their lines.
var (
	List  = admin.Define[struct{}, Listing]("losses", admin.Describe)
	Clear = admin.Define[struct{}, Listing]("losses-clear", admin.Alter).Audited("cleared the losses from the status")
)

// Listing answers List and Clear.
type Listing struct {
	Losses []Entry `json:"losses"`
	// Unanswered names the nodes whose losses are missing.
	Unanswered []string `json:"unanswered,omitempty"`
}
