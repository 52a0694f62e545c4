package redis

import (
	"slices"
	"strings"
)

// seeManual ends the error reply for a feature that Polylog lacks.
const seeManual = "; see 'polylog manual reference/redis', or /manual/reference/redis.html on the HTTP port"

// missingCommands lists the commands of the data types and features that Polylog lacks.
var missingCommands = map[string][]string{
	"lists": strings.Fields(`blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset
		ltrim rpop rpoplpush rpush rpushx`),
	"hashes": strings.Fields(`hdel hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex hincrby hincrbyfloat hkeys hlen hmget
		hmset hpersist hpexpire hpexpireat hpexpiretime hpttl hrandfield hscan hset hsetex hsetnx hstrlen httl hvals`),
	"sets": strings.Fields(`sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove spop srandmember
		srem sscan sunion sunionstore`),
	"Lua": strings.Fields(`eval_ro evalsha_ro fcall fcall_ro`),
}

// missingFeature returns the missing data type or feature to which a command in lower case belongs, or "".
func missingFeature(name string) string {
	for feature, names := range missingCommands {
		if slices.Contains(names, name) {
			return feature
		}
	}
	return ""
}
