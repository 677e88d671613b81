// Package admission holds clients back until a node knows its cluster, its topics and its users. Package known has the
// rule, and this package has its facts and the waits. Each port of the node decides how its clients wait.
package admission
