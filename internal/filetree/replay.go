package filetree

// These are the first bytes of the messages with which a helper gets streams of "btrfs send" for a directory.
const (
	ReplayData  byte = 'D' // The rest of the message is a part of a stream.
	ReplayApply byte = 'A' // The stream is complete, and has been verified.
	ReplayEnd   byte = 'E' // No more streams follow.
)
