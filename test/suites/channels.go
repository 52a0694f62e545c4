package main

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

var (
	//go:embed frameworks/socketio.js
	socketioApp string
	//go:embed frameworks/faststream_redis.py
	faststreamApp string
)

var socketioPackages = []string{"socket.io@4.8.4", "socket.io-client@4.8.4", "@socket.io/redis-streams-adapter@0.3.1", "redis@6.4.0"}

// socketio runs two Socket.IO servers, each connected to another node of a cluster.
func socketio() suite {
	return suite{
		name: "socketio", about: "Socket.IO's Redis streams adapter 0.3.1, over two nodes", needs: []tool{toolNode, toolNPM},
		run: func(e *env, _ []string) (results, error) {
			dir := filepath.Join(e.cache, e.suite)
			err := once(dir+".done", func() error {
				if err := os.MkdirAll(dir, 0o755); err != nil {
					return err
				}
				return e.command(dir, "npm", append([]string{"install", "--silent", "--prefix", dir}, socketioPackages...)...).Run()
			})
			if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "socketio.js"), []byte(socketioApp), 0o644)); err != nil {
				return nil, fmt.Errorf("install Socket.IO: %w", err)
			}
			start := e.startFollower
			if *gateway {
				start = e.startGateway
			}
			s, err := start()
			if err != nil {
				return nil, err
			}
			out, err := e.output(e.command(dir, "node", "socketio.js", s.redis, s.others[0].redis))
			r := parseLines(out)
			err = errors.Join(err, s.stop())
			if err == nil && len(r) == 0 {
				err = fmt.Errorf("the application did not run; its output is in %s", e.log.Name())
			}
			return r, err
		},
	}
}

// faststreamredis runs requests of FastStream, whose replies come through channels.
func faststreamredis() suite {
	return suite{
		name: "faststreamredis", about: "requests of FastStream 0.7.8 over Redis streams and channels", needs: []tool{toolPython},
		run: func(e *env, skipped []string) (results, error) {
			python, err := e.pythonWith("faststream[redis]==0.7.8")
			if err != nil {
				return nil, err
			}
			return e.roundTripsAt(redisOf, e.dir, python, "faststream_redis.py", faststreamApp, skipped)
		},
	}
}
