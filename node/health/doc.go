// Package health has no code. Its folders tell an owner how a site is.
//
//	the judgement      judge/ (facts become findings), verdict/ (whether a node can serve), tolerance/ (what may fail)
//	the reports        sitereport/ (for the page and edgectl top), sitehealth/ (for a hub), timeline/ (who led when)
//	the facts          positions/ and lag/ (of consumer groups), probe/ (the ports of other nodes)
//	single troubles    crash/, crashloop/, flapping/ (lost links), drift/ (settings that differ)
package health
