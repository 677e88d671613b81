// Package putback writes stranded records, or a topic of a backup, into the running cluster.
//
// The package stores no state. It compares records by time, key, value and headers, and writes those that the topic
// lacks. So a run may be interrupted or repeated, and two sources may overlap. Equal records count: if the source has a
// reading three times and the topic has it once, two are written.
//
// A [Source] is read in windows of bounded size (window.go). For each window, the part of the topic that has the same
// times is read (target.go). [Run] does all that twice: the first pass only counts, so that the owner learns what is
// in the way before anything is written (obstacles.go).
package putback
