// Package metrics defines the Prometheus metrics of a node; docs/reference/metrics.md explains each.
//
// A metric reads its source when it is scraped, so an idle node pays nothing for it. Only changes of leader and
// syncs are counted here.
package metrics
