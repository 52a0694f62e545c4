package syserr

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// equivalents has the codes that Windows returns in place of each POSIX error.
var equivalents = map[syscall.Errno][]syscall.Errno{
	syscall.EAGAIN:  {windows.ERROR_SHARING_VIOLATION, windows.ERROR_LOCK_VIOLATION},
	syscall.EDQUOT:  {windows.ERROR_DISK_QUOTA_EXCEEDED},
	syscall.EIO:     {windows.ERROR_CRC, windows.ERROR_IO_DEVICE, windows.ERROR_READ_FAULT, windows.ERROR_WRITE_FAULT},
	syscall.EISDIR:  {windows.ERROR_INVALID_FUNCTION}, // the result of reading a folder
	syscall.ENOSPC:  {windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL},
	syscall.ENOTDIR: {windows.ERROR_DIRECTORY, windows.ERROR_INVALID_NAME},
	syscall.EROFS:   {windows.ERROR_WRITE_PROTECT},

	syscall.EACCES:        {windows.WSAEACCES},
	syscall.EADDRINUSE:    {windows.WSAEADDRINUSE},
	syscall.EADDRNOTAVAIL: {windows.WSAEADDRNOTAVAIL},
	syscall.ECONNABORTED:  {windows.WSAECONNABORTED},
	syscall.ECONNREFUSED:  {windows.WSAECONNREFUSED, windows.ERROR_CONNECTION_REFUSED},
	syscall.ECONNRESET:    {windows.WSAECONNRESET, windows.ERROR_NETNAME_DELETED},
	syscall.EMFILE:        {windows.WSAEMFILE, windows.ERROR_TOO_MANY_OPEN_FILES},
	syscall.ENOBUFS:       {windows.WSAENOBUFS},
	syscall.ENOMEM:        {windows.ERROR_NOT_ENOUGH_MEMORY},
	syscall.EPIPE:         {windows.WSAECONNABORTED, windows.WSAESHUTDOWN, windows.ERROR_BROKEN_PIPE},
}
