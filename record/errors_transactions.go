package record

// What the coordinators of transactions answer, beside ErrFencedProducer and ErrTransactionState.
var (
	ErrTransactionEnding  = &Error{"transaction_ending", "the producer's last transaction is still ending; retry", true}
	ErrProducerMapping    = &Error{"producer_mapping", "the producer id does not belong to the transactional id; start the producer again", false}
	ErrTransactionTimeout = &Error{"transaction_timeout", "the transaction timeout is outside of what the node allows", false}
	ErrUnknownTransaction = &Error{"unknown_transaction", "no such transactional id", false}
	ErrNotAttempted       = &Error{"not_attempted", "another partition of the request was refused", false}
	ErrUnstableOffset     = &Error{"unstable_offset", "an open transaction has an offset for the partition; retry", true}
)
