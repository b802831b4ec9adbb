package probe

import (
	"net/http"
	"strconv"
)

// IsWorse reports whether a status is worse than another one.
func IsWorse(status, than int) bool { return class(status) > class(than) }

// HasFailed reports whether a status is a server's error, or stands for no answer. No status is worse than these.
func HasFailed(status int) bool { return class(status) >= class(http.StatusInternalServerError) }

// isUnavailable reports whether a status is one that apps give while they start.
func isUnavailable(status int) bool {
	return status == 0 || (status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout)
}

// class orders statuses from good to bad. A redirect is one that could not be followed.
func class(status int) int {
	switch status {
	case 0:
		return 5
	case http.StatusNotModified:
		return 2
	}
	return status / 100
}

// Describe returns a status for messages.
func Describe(status int) string {
	if status == 0 {
		return "nothing"
	}
	return strconv.Itoa(status)
}
