package btrfs

// smallNode is the size in bytes of a node of the metadata in a new image. Images of release 0.4 have 16 KiB.
const smallNode = 4096
