using Kapell.Base;

namespace Kapell.Etcd.Client.Members;

/// <summary>The flags with which <c>kapell member</c> proves who it is, named as in etcdctl.</summary>
internal sealed class AccessFlags(FlagSet flags)
{
    private readonly FlagValue<string> _ca =
        flags.String("cacert", "", "PEM file of the CAs that the members' certificates must chain to.");
    private readonly FlagValue<string> _cert = flags.String("cert", "", "Client certificate (PEM) to present to the members.");
    private readonly FlagValue<string> _key = flags.String("key", "", "Private key (PEM) of --cert.");
    private readonly FlagValue<string> _user = flags.String("user", "", "username:password, when users are enabled.");

    public async Task<ClusterAccess> ConnectAsync(IReadOnlyList<string> endpoints, TimeProvider time, CancellationToken cancellation)
    {
        if (_user.Value.Length > 0 && !_user.Value.Contains(':', StringComparison.Ordinal))
        {
            throw new FlagException("--user is username:password");
        }

        EtcdClientOptions options = new() { Endpoints = endpoints, CaFile = _ca.Value, CertFile = _cert.Value, KeyFile = _key.Value };
        ClusterAccess cluster = new(options, time);
        try
        {
            if (_user.Value.Split(':', 2) is [{ Length: > 0 } name, string password])
            {
                await cluster.LogInAsync(name, password, cancellation).ConfigureAwait(false);
            }

            return cluster;
        }
        catch
        {
            cluster.Dispose();
            throw;
        }
    }
}
