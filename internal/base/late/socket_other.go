//go:build !linux

package late

func socketState(uintptr) State { return State{} }

func acknowledge(uintptr) {}
