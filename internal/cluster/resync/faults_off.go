//go:build !edged_faults

package resync

// A fault that tests plant on purpose, as in package partition.
const faultTrustOldDisk = false // histories are not compared
