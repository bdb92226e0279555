//go:build long

package journeys

import "time"

const startRedis = `sudo sed -i 's/^bind .*/bind */; s/^protected-mode .*/protected-mode no/' /etc/redis/redis.conf
sudo systemctl start redis-server
sudo gossip service init redis -port 6379`

const startPostgres = `cd /etc/postgresql/*/main
echo "listen_addresses = '*'" | sudo tee -a postgresql.conf
echo 'host all all 10.0.0.0/24 trust' | sudo tee -a pg_hba.conf
sudo systemctl start postgresql
sudo gossip service init postgres -port 5432
sudo -u postgres psql -c 'create unlogged table items (id int primary key, filler text)'`

const (
	psql = "psql -h 10.0.0.100 -U postgres -v ON_ERROR_STOP=1 "
	// holdRow locks a row for two minutes.
	holdRow = psql + `-c begin -c "insert into items values (1)" -c 'select pg_sleep(125)' -c rollback`
	// blockedCopy sends more than the buffers take, while PostgreSQL waits for that row.
	blockedCopy = `seq 50000 | sed "s/$/\t$(printf %01000d 0)/" | ` + psql + `-c 'copy items from stdin'`
	// idlePostgres logs in and only reads, since an idle psql would not notice a closed connection.
	idlePostgres = `exec 3<>/dev/tcp/10.0.0.100/5432; printf '\0\0\0\27\0\3\0\0user\0postgres\0\0' >&3; cat <&3 >/dev/null`

	dropAll = `sudo nft 'add table inet outage; add chain inet outage in { type filter hook input priority 0; };
		add rule inet outage in iifname eth0 drop'`
)

// endless are sessions that end only if their connection does.
var endless = map[string]string{
	"Redis, sending":      "redis-cli -h 10.0.0.100 -r -1 -i 0.5 ping >/dev/null",
	"Redis, waiting":      "redis-cli -h 10.0.0.100 blpop nothing 0",
	"Redis, idle":         "exec 3<>/dev/tcp/10.0.0.100/6379; echo ping >&3; cat <&3",
	"PostgreSQL, sending": `printf 'select 1 \\watch 0.5\n' | ` + psql + ">/dev/null",
	"PostgreSQL, idle":    idlePostgres,
	"PostgreSQL, waiting": psql + "-c 'select pg_sleep(1000)'",
}

// sessions are long connections from outside, through the shared load balancers.
type sessions struct {
	*calls
	endless map[string]<-chan ending
	finite  map[string]<-chan ending // these must succeed
	stream  <-chan ending
}

// ending is the result of a script.
type ending struct {
	at  time.Time
	out string
	err error
}

// setUp also adds the gRPC service feed, because a stream would delay each drain of orders. It is not
// on db, since Go's gRPC server can itself end a connection in a short outage.
func (s *sessions) setUp() {
	s.run(db, startRedis)
	s.run(db, startPostgres)
	s.run(edge2, "sudo systemd-run calls serve-grpc :9010")
	s.run(edge2, s.adapt(callAService, "orders.hcl", "orders", "feed", "9000", "9010"))
	for _, host := range sharedBalancers {
		s.follow(callAService, "-mode tcp", host)
		s.run(host, s.adapt(callAService, "-mode tcp", "redis", "postgres", "6379", "5432"))
		s.run(host, s.adapt(callAService, "-mode grpc", "orders", "feed", "9000", "9002"))
	}
	s.workers = s.haproxyWorkers()
}

func (s *sessions) start(script string) <-chan ending {
	result := make(chan ending, 1)
	cmd := s.command(s.Context(), outside, script)
	go func() {
		out, err := expect(cmd, "")
		result <- ending{time.Now(), out, err}
	}()
	return result
}

func (s *sessions) open() {
	const waitsFor = "sudo -u postgres psql -Atc 'select wait_event from pg_stat_activity'"
	s.stream = s.start("calls stream 10.0.0.100:9002")
	s.finite = map[string]<-chan ending{"lock": s.start(holdRow)}
	s.await(db, waitsFor, "PgSleep")
	s.finite["blocked COPY"] = s.start(blockedCopy)
	s.await(db, waitsFor, "transactionid")

	s.endless = map[string]<-chan ending{}
	for name, script := range endless {
		s.endless[name] = s.start(script)
	}
}

// troubles cuts the network of db for 10 s, and then stops its agent until the load balancers have
// noticed that.
func (s *sessions) troubles() {
	s.run(db, dropAll+"; sleep 10; sudo nft delete table inet outage")
	s.await(edge, "gossip members -status alive", db)
	s.run(db, "sudo systemctl stop gossip")
	s.await(edge, "gossip members -status failed", db)
}

// survive waits for the end of the finite sessions. The agent of db has been stopped for most of
// that time.
func (s *sessions) survive() {
	s.run(db, "sudo systemctl start gossip")
	for name, result := range s.finite {
		if e := <-result; e.err != nil {
			s.Errorf("%s: %v", name, e.err)
		}
	}
	for name, result := range s.endless {
		select {
		case e := <-result:
			s.Fatalf("%s has ended at %s: %v\n%s", name, e.at.Format(time.TimeOnly), e.err, e.out)
		default:
		}
	}
}

func (s *sessions) idleStream() { check(s.T, (<-s.stream).err) }

// deadServer cuts the power of db. A session that sends data is closed only if another server works.
func (s *sessions) deadServer() {
	const limit = 2 * time.Minute
	s.run(web4, startRedis)
	s.run(web4, startPostgres)
	for _, host := range sharedBalancers {
		s.await(host, "sudo gossip-lbsync why redis "+web4, "gets traffic from")
		s.await(host, "sudo gossip-lbsync why postgres "+web4, "gets traffic from")
	}

	cutAt := time.Now()
	s.machine("cut", db)
	for name, result := range s.endless {
		select {
		case e := <-result:
			took := e.at.Sub(cutAt)
			s.Logf("%s: ended after %.0f s", name, took.Seconds())
			if took > limit {
				s.Errorf("%s has outlasted its server by more than %v", name, limit)
			}
		case <-time.After(max(time.Until(cutAt.Add(limit)), time.Second)):
			s.Errorf("%s still hangs after %v", name, limit)
		}
	}
}
