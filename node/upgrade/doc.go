// Package upgrade keeps an upgrade reversible: it holds back the features that the previous release lacks, until an
// operator finishes the upgrade or every node has run long enough.
//
// The features of one release form a level; they share record.Feature.Since. A cluster is at the highest level of which it
// uses a feature, and may enable anything up to that level. To finish an upgrade is to enable one feature of the newest
// level. So the metadata needs no state that the previous release could not read.
package upgrade
