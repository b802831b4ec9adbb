// Package savedimages sends images from a job through a server to a bucket, and back.
package savedimages
