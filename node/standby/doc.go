// Package standby answers in place of a node that cannot open its data. It tells the reason to edgectl and to HTTP
// clients. The Kafka ports stay closed, so that their clients keep their records and try again.
package standby
