//go:build !edged_faults

package split

// A fault that tests plant on purpose, as in package partition.
const faultForgetRemoval = false // a restart forgets that the node was removed
