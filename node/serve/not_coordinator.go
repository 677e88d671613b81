package serve

import "edged/record"

// otherCoordinatorError is record.ErrNotCoordinator from a node that knows the coordinator. It is no
// record.NotLeaderError, which would give Kafka clients the error of a partition.
type otherCoordinatorError struct {
	id, log string
	leader  record.NodeID
	epoch   record.Epoch
}

func (otherCoordinatorError) Error() string { return record.ErrNotCoordinator.Error() }
func (otherCoordinatorError) Unwrap() error { return record.ErrNotCoordinator }

// Coordinator lets the Kafka server count the redirect.
func (e otherCoordinatorError) Coordinator() (id, log string, leader record.NodeID, epoch record.Epoch) {
	return e.id, e.log, e.leader, e.epoch
}

// notCoordinator returns the error for a group or a transactional id whose log this node does not lead.
func (srv *Server) notCoordinator(id string, log record.GroupID) error {
	leader, epoch := srv.View.Leader(log)
	if leader == record.NoNode || leader == srv.View.Self() {
		return record.ErrNotCoordinator
	}
	return otherCoordinatorError{id, srv.View.GroupText(log), leader, epoch}
}
