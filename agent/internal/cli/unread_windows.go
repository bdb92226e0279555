package cli

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

var peekNamedPipe = windows.NewLazySystemDLL("kernel32.dll").NewProc("PeekNamedPipe")

// peekPipe reports whether a pipe has unread bytes, or else has ended. It does not block.
func peekPipe(handle uintptr) (unread, ended bool) {
	var n uint32
	ok, _, _ := peekNamedPipe.Call(handle, 0, 0, 0, uintptr(unsafe.Pointer(&n)), 0)
	return n > 0, ok == 0
}
