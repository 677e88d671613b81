package loss

import "edged/internal/admin"

// List returns the losses that the status shows, of all nodes. Clear also ends their lines.
var (
	List  = admin.Op[struct{}, Listing]{Name: "losses", ReadOnly: true}
	Clear = admin.Op[struct{}, Listing]{Name: "losses-clear", Audit: "cleared the losses from the status"}
)

// Listing answers List and Clear.
type Listing struct {
	Losses []Entry `json:"losses"`
	// Unanswered names the nodes whose losses are missing.
	Unanswered []string `json:"unanswered,omitempty"`
}
