namespace Kapell.Cluster.Joining;

/// <summary>The result of token discovery: the verified address, CAs and settings of the cluster to join.</summary>
/// <param name="Server">The API server, as <c>https://HOST:PORT</c>.</param>
/// <param name="AuthorityPem">The cluster's CA certificates, one or more.</param>
internal sealed record ClusterFacts(string Server, string AuthorityPem, NodeSettings Settings)
{
    /// <summary>See <see cref="JoinRequest.ServerName"/>.</summary>
    public string ServerName { get; init; } = "";
}
