// Package promises tests what edged promises to those who use it. Package test/kit/released lists the commits
// that count as released, and each has a directory in testdata.
//
//   - Programs keep working. testdata/COMMIT/names lists what a program could use in the last release: commands and
//     flags, settings, fields of --json, exit codes, HTTP routes, metrics, and the requests of both protocols. Each of
//     them is still there. make try-programs checks the programs in Go.
//   - Stored data opens whole. testdata/COMMIT/stored holds data directories that the commit wrote, and
//     testdata/COMMIT/backup holds a backup. testdata/COMMIT/additions holds what that release was the first to store;
//     the tests named TestStored_additions say what that is.
//   - A cluster of the last release is upgraded node by node, and can go back until the upgrade is finished. An older
//     cluster is upgraded as a whole, also if it has lost a node.
//   - An old image costs no message. Images of 0.3 and 0.4 run apart, are upgraded, and meet their partner.
//     What 0.5 has set aside can be put back.
//
// The upgrade from the last release runs in CI. make test-upgrades adds the others.
//
// The released commits themselves have written all of testdata: go test ./test/promises -update lets them do so again,
// which is needed only when a test asks for more. Nothing there changes by hand, and what is new needs no line before it
// is released.
//
// These tests also run in the trees of those commits, so they use only test/kit/nodeproc, test/kit/inputs,
// test/kit/released and names that 0.1 has. Files with a later commit in their name are the exception.
package promises
