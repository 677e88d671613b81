// Package datadir keeps a service from starting without its data. A node with an empty directory forms a new cluster,
// which has no passwords, so a disk that is not mounted would open all ports.
//
// At each start the service notes where its data is. Say that the state directory is /var/lib/edged, and data-dir is
// /mnt/ssd/edged. The note is then /var/lib/edged/.data-dir. If the next boot lacks the SSD, Check finds the note and
// no data, and returns a Refusal that says so.
//
// A note must not be on the disk that it describes. So for data in the state directory, where a disk may be mounted
// too, the note is beside that directory: /var/lib/edged-disk/.data-dir.
//
// Invariant: Check changes nothing on a disk, and each Refusal says how to start all the same.
package datadir
