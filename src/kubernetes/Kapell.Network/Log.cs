using Microsoft.Extensions.Logging;

namespace Kapell.Network;

/// <summary>Everything that the network components log.</summary>
internal static partial class Log
{
    [LoggerMessage(1, LogLevel.Information, "service rules are in place after {Milliseconds:0} ms; services: {Services}")]
    public static partial void RulesInPlace(ILogger log, int services, double milliseconds);

    [LoggerMessage(2, LogLevel.Error,
        "the rules of the node's services could not be written; a full sync follows in {Seconds:0.0} s: {Why}")]
    public static partial void RulesFailed(ILogger log, double seconds, string why);

    [LoggerMessage(3, LogLevel.Error, "the rules of service {Service} could not be computed; it keeps its previous rules")]
    public static partial void ServiceFailed(ILogger log, Exception e, string service);

    [LoggerMessage(4, LogLevel.Warning, "conntrack entries of UDP flows to {Address} port {Port} could not be deleted: {Why}")]
    public static partial void UdpFailed(ILogger log, string address, int port, string why);

    [LoggerMessage(190, LogLevel.Warning, "conntrack entries could not be listed, so UDP flows may stay with removed endpoints: {Why}")]
    public static partial void UdpListFailed(ILogger log, string why);

    [LoggerMessage(5, LogLevel.Information, "names in {Domain} are answered on {Address}")]
    public static partial void DnsServes(ILogger log, string domain, string address);

    [LoggerMessage(8, LogLevel.Warning, "{Why}")]
    public static partial void IngressWaits(ILogger log, string why);

    [LoggerMessage(9, LogLevel.Warning, "service {Service}: health checks on port {Port} are not answered: {Why}")]
    public static partial void HealthPortFailed(ILogger log, string service, int port, string why);

    [LoggerMessage(10, LogLevel.Warning, "health and metrics are not served on {Address}: {Why}. The proxy keeps running")]
    public static partial void StatusPortFailed(ILogger log, string address, string why);

    [LoggerMessage(11, LogLevel.Information, "{State}")]
    public static partial void RoutesAre(ILogger log, string state);

    [LoggerMessage(12, LogLevel.Warning, "{Fault}")]
    public static partial void RouteFailed(ILogger log, string fault);

    [LoggerMessage(13, LogLevel.Information, "all routes and packet rules are in place again")]
    public static partial void RoutesWell(ILogger log);

    [LoggerMessage(14, LogLevel.Warning, "another program removed or changed the packet rules in {Table}: they are written again")]
    public static partial void RulesDamaged(ILogger log, string table);

    [LoggerMessage(15, LogLevel.Warning, "nftables notifications are unavailable ({Why}): the rules are only checked periodically")]
    public static partial void WatchFailed(ILogger log, string why);

    [LoggerMessage(16, LogLevel.Warning, "the packet rules in {Table} could not be compared with the kernel's: {Why}")]
    public static partial void CompareFailed(ILogger log, string table, string why);

    [LoggerMessage(17, LogLevel.Information,
        "this kernel lacks packet rules for IPv6 (CONFIG_NFT_FIB_IPV6): services and policies have IPv4 rules only")]
    public static partial void NoIpv6Rules(ILogger log);

    [LoggerMessage(18, LogLevel.Information, "names are answered from {Path}, written at {At:u}, until the API server answers")]
    public static partial void ZoneLoaded(ILogger log, string path, DateTime at);

    [LoggerMessage(19, LogLevel.Warning, "the file with the last known names, {Path}, cannot be used: {Why}")]
    public static partial void ZoneFileFailed(ILogger log, string path, string why);

    [LoggerMessage(20, LogLevel.Information, "API server {Former} is not ready: connections go to {Now}")]
    public static partial void ApiServerChanged(ILogger log, System.Net.IPEndPoint former, System.Net.IPEndPoint now);

    [LoggerMessage(172, LogLevel.Warning, "the tunnel to API server {Server} is down, and is retried every second: {Reason}")]
    public static partial void TunnelLost(ILogger log, string server, string reason);

    [LoggerMessage(21, LogLevel.Error, "the virtual address {Address} is in no subnet of this machine, so this machine cannot hold it")]
    public static partial void VirtualIpHasNoNetwork(ILogger log, string address);

    [LoggerMessage(22, LogLevel.Error, "the virtual address {Address}: {Why}")]
    public static partial void VirtualIpFailed(ILogger log, string address, string why);

    [LoggerMessage(23, LogLevel.Error,
        "network policies select pods with IPv6 addresses, and are not enforced for IPv6: this kernel lacks CONFIG_NF_TABLES_IPV6")]
    public static partial void Ipv6PoliciesNotEnforced(ILogger log);

    [LoggerMessage(30, LogLevel.Information, "{Resource} are watched for the Gateway API")]
    public static partial void GatewayKindWatched(ILogger log, string resource);

    [LoggerMessage(31, LogLevel.Information, "{Resource} are no longer watched for the Gateway API")]
    public static partial void GatewayKindEnded(ILogger log, string resource);

    [LoggerMessage(32, LogLevel.Warning,
        "Gateways, Middlewares or NetworkPolicies could not be read yet: Ingresses are served, except for the routes that need those")]
    public static partial void GatewaysLate(ILogger log);

    [LoggerMessage(170, LogLevel.Warning, "--oom-score-adj was not applied: {Why} Lowering the score takes CAP_SYS_RESOURCE")]
    public static partial void OomScoreKept(ILogger log, string why);

    [LoggerMessage(192, LogLevel.Warning, "a forbidden connection that began while the policies were missing may still be open: {Why}")]
    public static partial void MidstreamKept(ILogger log, string why);

    [LoggerMessage(191, LogLevel.Warning, "the rules of network policies are not saved, so a start begins with older ones: {Why}")]
    public static partial void PoliciesNotSaved(ILogger log, string why);

    [LoggerMessage(171, LogLevel.Warning, "{Notice}")]
    public static partial void SettingWithoutEffect(ILogger log, string notice);
}
