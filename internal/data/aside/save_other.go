//go:build !unix

package aside

import "edged/internal/env"

func saveForOwner[T any](file env.File[T], dir env.Dir, value T) error { return file.Save(dir, value) }
