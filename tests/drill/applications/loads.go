// loads.go - go-redis with the settings of docs/guides/GO.md; ../clients.py has the rules.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"log"
	"math/rand"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"
)

var sentinels = strings.Split(os.Getenv("DRILL_ADDRESSES"), ",")
var journal *os.File
var pause atomic.Int64

func now() int64 {
	var clock unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &clock)
	return clock.Nano() / 1000
}

func note(kind, load string, began int64, value any) {
	line, _ := json.Marshal([]any{now(), kind, load, began, value})
	if _, err := journal.Write(append(line, '\n')); err != nil {
		log.Fatal(err)
	}
}

func noteArrival(load, text string) {
	began, _ := strconv.ParseInt(text, 10, 64)
	note("got", load, began, os.Getenv("DRILL_NAME"))
}

func repeat(load string, step func(began int64) (any, error)) {
	for {
		began := now()
		if result, err := step(began); err != nil {
			note("error", load, began, err.Error())
		} else {
			note("ok", load, began, result)
		}
		time.Sleep(time.Duration(float64(pause.Load()) * (0.5 + rand.Float64())))
	}
}

func work(ctx context.Context, client *redis.Client, queue string) {
	for {
		began := now()
		if popped, err := client.BLPop(ctx, 2*time.Second, queue).Result(); err == nil {
			noteArrival("worker", popped[1])
		} else if err != redis.Nil {
			note("error", "worker", began, err.Error())
			time.Sleep(100 * time.Millisecond)
		}
	}
}

// sentinelConn gives a Sentinel one second for each reply.
type sentinelConn struct{ net.Conn }

func (conn sentinelConn) SetReadDeadline(deadline time.Time) error {
	if soon := time.Now().Add(time.Second); deadline.After(soon) {
		deadline = soon
	}
	return conn.Conn.SetReadDeadline(deadline)
}

// dial takes a node that has joined later for no Sentinel, since its ports are not known here.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, address)
	if err == nil && slices.Contains(sentinels, address) {
		return sentinelConn{conn}, nil
	}
	return conn, err
}

func main() {
	var err error
	if journal, err = os.OpenFile(os.Getenv("DRILL_JOURNAL"), os.O_WRONLY|os.O_APPEND, 0); err != nil {
		log.Fatal(err)
	}
	pause.Store(int64(500 * time.Millisecond))
	ctx, name, library := context.Background(), os.Getenv("DRILL_NAME"), os.Getenv("DRILL_LIBRARY")
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:    "mymaster",
		SentinelAddrs: sentinels,
		Dialer:        dial,
		ReadTimeout:   6 * time.Second,
		MaxRetries:    -1,
	})
	messages := client.Subscribe(ctx, library).Channel()
	go func() {
		for message := range messages {
			noteArrival("subscriber", message.Payload)
		}
	}()
	go work(ctx, client, "queue:"+name)
	go repeat("limiter", func(int64) (any, error) {
		return client.Eval(ctx, os.Getenv("DRILL_LIMITER"), []string{name + ":limit"}).Result()
	})
	go repeat("cache", func(began int64) (any, error) {
		if err := client.Set(ctx, name+":page", began, 0).Err(); err != nil {
			return nil, err
		}
		page, err := client.Get(ctx, name+":page").Int64()
		return page == began, err
	})
	go repeat("producer", func(began int64) (any, error) {
		return nil, client.RPush(ctx, "queue:"+name, began).Err()
	})
	go repeat("publisher", func(began int64) (any, error) {
		return nil, client.Publish(ctx, library, began).Err()
	})
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		seconds, _ := strconv.ParseFloat(input.Text(), 64)
		pause.Store(int64(seconds * float64(time.Second)))
	}
}
