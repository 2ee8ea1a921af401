namespace Kapell.Transport.Names;

/// <summary>Forwards queries for names outside the cluster to upstream DNS servers.</summary>
internal interface IForwarder
{
    Task<DnsAnswer> AskAsync(string name, DnsType type, CancellationToken cancellation);
}

/// <summary>The forwarder for a server without upstream servers: it answers every query with REFUSED.</summary>
internal sealed class NoForwarder : IForwarder
{
    public Task<DnsAnswer> AskAsync(string name, DnsType type, CancellationToken cancellation) =>
        Task.FromResult(DnsAnswer.Failed(DnsCode.Refused));
}
