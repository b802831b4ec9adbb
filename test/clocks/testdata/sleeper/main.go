// Command sleeper prints the time, sleeps for a day, and prints the time again.
package main

import (
	"fmt"
	"time"
)

func main() {
	tomorrow := time.After(24 * time.Hour)
	fmt.Println(time.Now().Unix())
	<-tomorrow
	fmt.Println(time.Now().Unix())
}
