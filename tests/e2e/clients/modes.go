// modes.go - go-redis by Sentinel for test_client_modes.py, which describes the rounds.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"gopkg.in/redis.v5"
)

func retried(request func() (string, error)) string {
	for ; ; time.Sleep(100 * time.Millisecond) {
		reply, err := request()
		if err == nil || err == redis.Nil {
			return reply
		}
		log.Print(err)
	}
}

func main() {
	options := redis.FailoverOptions{MasterName: "mymaster"}
	for _, port := range strings.Split(os.Args[1], ",") {
		options.SentinelAddrs = append(options.SentinelAddrs, "127.0.0.1:"+port)
	}
	client := redis.NewFailoverClient(&options)
	before := ""
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); before = lines.Text() {
		for i := 0; i < 20; i++ {
			key := fmt.Sprint("go-redis sentinel:", i)
			if retried(func() (string, error) { return client.Get(key).Result() }) != before {
				log.Fatal(key, " is not ", before)
			}
			retried(func() (string, error) { return client.Set(key, lines.Text(), 0).Result() })
		}
		fmt.Println(lines.Text())
	}
}
