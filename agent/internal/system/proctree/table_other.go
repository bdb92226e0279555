//go:build !linux

package proctree

func bootID() string { return "" }

func table() []status { return nil }

func readStatus(int) (status, error) { return status{}, ErrHidden }

func inspect(int) (status, bool) { return status{}, false }
