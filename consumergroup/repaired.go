package consumergroup

import "edged/internal/txn"

// AbortCommands returns the next commands of the log, which abort all undecided transactions. A repair appends them: a
// producer must not commit a transaction that may have lost records.
func (s *State) AbortCommands() (commands [][]byte, err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, e := range s.txn.ids.Entries() {
		if e.Phase != txn.Ongoing {
			continue
		}
		data, err := Encode(s.epoch, &putTransaction{e.Fenced()})
		if err != nil {
			return nil, err
		}
		commands = append(commands, data)
	}
	return commands, nil
}
