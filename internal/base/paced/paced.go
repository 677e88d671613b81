// Package paced writes large files without holding up the syncs of a node on the same disk.
//
// A card has one queue. The sync of a 64 MiB file takes 7 s there, and each commit of the node waits behind that sync.
package paced

import "io"

// SyncBytes is how much may be written between two syncs. A card of class A1 takes a tenth of a second for that.
const SyncBytes = 1 << 20

// File is an open file.
type File interface {
	io.Writer
	Sync() error
}

// Writer syncs its file after each SyncBytes. The file's owner still syncs the rest.
type Writer struct {
	file     File
	unsynced int
}

// NewWriter returns a Writer for a file that has no unsynced bytes.
func NewWriter(file File) *Writer { return &Writer{file: file} }

// Write returns the first error of a write or a sync.
func (w *Writer) Write(data []byte) (written int, err error) {
	for written < len(data) {
		piece := data[written:min(len(data), written+SyncBytes-w.unsynced)]
		n, err := w.file.Write(piece)
		written += n
		w.unsynced += n
		if err == nil && w.unsynced == SyncBytes {
			w.unsynced = 0
			err = w.file.Sync()
		}
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
