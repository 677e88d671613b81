// Command init names its successor. It stays because the package was released.
//
// Deprecated: make try-kernels tries edged on emulated boards. See deploy/device.
package main

import "log"

func main() {
	log.Fatal("this program is no longer used; run make try-kernels")
}
