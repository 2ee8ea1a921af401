using System.Globalization;
using Kapell.Base;
using Kapell.Etcd.Server.Peers;

namespace Kapell.Etcd.Server.Metrics;

/// <summary>Metrics of the traffic between this member and the others.</summary>
/// <remarks>etcd: server/etcdserver/api/rafthttp/metrics.go</remarks>
internal sealed class PeerMetrics(PeerTransport transport, SnapshotReceiver snapshots)
{
    public void Write(MetricsText text)
    {
        (string Remote, bool IsConnected,
            PeerCounts Counts)[] all = [.. transport.All.Select(static p => (Hex(p.Member), p.IsConnected, p.Counts))];
        string local = Hex(transport.Context.Self);
        IEnumerable<(string, long)> Between(Func<PeerCounts, bool, long> value) =>
            all.Select(p => ($"Local=\"{local}\",Remote=\"{p.Remote}\"", value(p.Counts, p.IsConnected)));
        IEnumerable<(string, long)> To(Func<PeerCounts, long> value) => all.Select(p => ($"To=\"{p.Remote}\"", value(p.Counts)));
        IEnumerable<(string, long)> From(Func<PeerCounts, long> value) => all.Select(p => ($"From=\"{p.Remote}\"", value(p.Counts)));
        IEnumerable<(string, Histogram)> TimesTo(Func<PeerCounts, Histogram> value) =>
            all.Select(p => ($"To=\"{p.Remote}\"", value(p.Counts)));

        text.Gauges("etcd_network_known_peers", "1 for each other member.", Between(static (_, _) => 1));
        text.Gauges("etcd_network_active_peers", "1 while the other member is connected.",
            Between(static (_, connected) => connected ? 1 : 0));
        text.Counters("etcd_network_disconnected_peers_total", "Lost connections, by member.",
            Between(static (c, _) => c.Disconnects));
        text.Counters("etcd_network_peer_sent_bytes_total", "Outgoing traffic in bytes, by member.", To(static c => c.SentBytes));
        text.Counters("etcd_network_peer_received_bytes_total", "Incoming traffic in bytes, by member.",
            From(static c => c.ReceivedBytes));
        text.Counters("etcd_network_peer_sent_failures_total", "Errors while sending, by member.",
            To(static c => c.SendFailures));
        text.Counters("etcd_network_peer_received_failures_total", "Errors while receiving, by member.",
            From(static c => c.ReceiveFailures));
        text.Histograms("etcd_network_peer_round_trip_time_seconds", "Seconds until a member answers a probe.",
            TimesTo(static c => c.RoundTrips));
        text.Counters("etcd_network_snapshot_send_success", "Checkpoints delivered to a lagging member.",
            To(static c => c.Snapshots.Successes));
        text.Counters("etcd_network_snapshot_send_failures", "Outgoing checkpoints that failed.",
            To(static c => c.Snapshots.Failures));
        text.Gauges("etcd_network_snapshot_send_inflights_total", "Outgoing checkpoints under way.",
            To(static c => c.Snapshots.UnderWay));
        text.Histograms("etcd_network_snapshot_send_total_duration_seconds", "Seconds to deliver a checkpoint.",
            TimesTo(static c => c.Snapshots.Times));
        text.Counters("etcd_network_snapshot_receive_success", "Checkpoints taken over from a leader.",
            From(static c => c.ReceivedSnapshots.Successes));
        text.Counters("etcd_network_snapshot_receive_failures", "Incoming checkpoints that failed.",
            From(static c => c.ReceivedSnapshots.Failures));
        text.Gauges("etcd_network_snapshot_receive_inflights_total", "Incoming checkpoints under way.",
            From(static c => c.ReceivedSnapshots.UnderWay));
        text.Histograms(
            "etcd_network_snapshot_receive_total_duration_seconds", "Seconds to receive a checkpoint.",
            all.Select(static p => ($"From=\"{p.Remote}\"", p.Counts.ReceivedSnapshots.Times)));
        text.Gauge("etcd_server_snapshot_apply_in_progress_total", "1 while this member takes over a leader's checkpoint.",
            snapshots.IsTaking ? 1 : 0);
    }

    private static string Hex(ulong member) => member.ToString("x", CultureInfo.InvariantCulture);
}
