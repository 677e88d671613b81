// Package events is how the parts of a node tell operators what has happened.
package events
