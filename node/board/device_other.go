//go:build !linux

package board

func deviceOf(string) (dev uint64, ok bool) { return 0, false }

func fileSystemOf(string) uint32 { return 0 }

func mountSource(string, string) string { return "" }
