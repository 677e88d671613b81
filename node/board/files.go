package board

import (
	"os"
	"path/filepath"

	"edged/internal/env"
)

// ReadFile reads a whole file. It fails if the file is larger than most bytes.
func ReadFile(path string, most int64) ([]byte, error) {
	return env.OnDisk(filepath.Dir(path)).Read(filepath.Base(path), most)
}

// ReplaceFile replaces a small file atomically: after a power cut it has the old or the new content.
func ReplaceFile(path string, b []byte) error {
	return env.OnDisk(filepath.Dir(path)).Replace(filepath.Base(path), b)
}

func init() {
	env.Attach = func(part any, dir env.Dir) { part.(interface{ attach(env.Dir) }).attach(dir) }
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
