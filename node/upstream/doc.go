// Package upstream forwards topics to another Kafka cluster, and fetches others from there. Each record arrives once
// and in the order of its partition, however long the link was down.
//
// The leader of the local partition does the work, one batch at a time. worker.go explains the checkpoints.
package upstream
