package board

// Board is what a node knows of its machine.
type Board struct {
	Clock  *Clock
	Wear   *Wear
	Events *EventLog
	Disk   Disk
}
