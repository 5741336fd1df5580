package errno

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// equivalents lists what Windows returns in place of a POSIX error.
var equivalents = map[syscall.Errno][]syscall.Errno{
	syscall.EADDRINUSE:    {windows.WSAEADDRINUSE, windows.WSAEACCES}, // the latter for an exclusive or reserved port
	syscall.EADDRNOTAVAIL: {windows.WSAEADDRNOTAVAIL},
	syscall.ECONNREFUSED:  {windows.WSAECONNREFUSED, windows.ERROR_CONNECTION_REFUSED},
	syscall.ECONNRESET:    {windows.WSAECONNRESET, windows.WSAECONNABORTED, windows.ERROR_NETNAME_DELETED},
	syscall.EMFILE:        {windows.WSAEMFILE},
	syscall.EPIPE:         {windows.WSAESHUTDOWN},
}
