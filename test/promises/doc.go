// Package promises tests what edged promises to those who use it. Commits 116c201, a0b5215, 98a7dfe8, 2ff7358f,
// b83fde65, 1affe7e2, c03579b6, eff09303 and 5fe82c9a count as released, and each has a directory in testdata.
//
//   - Programs keep working. testdata/COMMIT/names lists what a program could use at that commit: Go names, commands and
//     flags, settings, fields of --json, exit codes, HTTP routes, metrics, and the requests of both protocols. Each of
//     them is still there. The Go names of 116c201 are those of package client; later ones add all packages outside internal.
//   - Stored data opens whole. testdata/COMMIT/stored holds data directories that the commit wrote, and a cluster of
//     each commit is upgraded node by node. testdata/COMMIT/backup holds a backup. testdata/2ff7358f/additions holds a
//     data directory and a backup with a queue, summaries and a retired authority. testdata/b83fde65/additions holds
//     both with a correction of the clock and choices for a device. testdata/1affe7e2/additions holds a data directory
//     with a chosen leader, and a backup that is held for records that its cluster lacks. testdata/eff09303/additions
//     holds a data directory, a backup with the receipt of a put-back, and the binding of a shared address.
//     testdata/5fe82c9a/additions holds a data directory with a key index, and with the note of what was set aside.
//   - An upgrade can be undone. Each commit starts again on the data, until the upgrade is finished.
//   - An old image costs no message. Images of 98a7dfe8 and 2ff7358f run apart, are upgraded, and meet their partner.
//     What b83fde65 has set aside can be put back.
//
// The upgrades from releases 0.1 to 0.3 and from 0.6, and the ways back to them, run only in make test-upgrades.
// c03579b6 and eff09303 are both release 0.7, so only eff09303 is upgraded and gone back to.
//
// The released commits themselves have written all of testdata: go test ./test/promises -update lets them do so again,
// which is needed only when a test asks for more. Nothing there changes by hand, and what is new needs no line before it
// is released.
//
// These tests also run in the trees of those commits, so they use only internal/nodeproc, internal/dev/inputs and names
// that 116c201 has. Files with a later commit in their name are the exception.
package promises
