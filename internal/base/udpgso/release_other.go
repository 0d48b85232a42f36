//go:build !linux

package udpgso

func runningRelease() string { return "" }
