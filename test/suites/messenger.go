package main

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
)

//go:embed frameworks/messenger.php
var messengerApp string

var toolPHP = tool{"php", "php-cli php-redis php-symfony-messenger php-symfony-redis-messenger php-symfony-event-dispatcher"}

// messenger runs the Symfony Messenger that the system has installed, and kills the server while messages wait.
func messenger() suite {
	return suite{
		name: "messenger", about: "Symfony Messenger over Redis: delays, retries, two workers, a killed server", needs: []tool{toolPHP},
		run: func(e *env, _ []string) (results, error) {
			if err := os.WriteFile(filepath.Join(e.dir, "messenger.php"), []byte(messengerApp), 0o644); err != nil {
				return nil, fmt.Errorf("write the application: %w", err)
			}
			return e.application(e.dir, "--redis-listen", redisOf, "php", "messenger.php")
		},
	}
}
