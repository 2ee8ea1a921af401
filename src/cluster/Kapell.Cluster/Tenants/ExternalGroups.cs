using Kapell.Autoscaler.Groups;
using Kapell.Base;
using Kapell.Cluster.Joining;
using Kapell.Machinery;

namespace Kapell.Cluster.Tenants;

/// <summary>The node groups of <c>spec.nodeProvider</c>. After a failure its Secret is read again.</summary>
internal sealed class ExternalGroups(TenantSettings settings, TenantEgress egress) : INodeProvider, IDisposable
{
    public const string Field = "nodeProvider";
    private ExternalProvider? _provider;

    /// <summary>The reason why the groups could not be listed; null after a success.</summary>
    public string? Fault { get; private set; }

    public async Task<IReadOnlyList<INodeGroup>> GroupsAsync(CancellationToken cancellation)
    {
        try
        {
            IReadOnlyList<INodeGroup> groups = await (_provider ??= Open()).GroupsAsync(cancellation);
            Fault = null;
            return groups;
        }
        catch (Exception e)
        {
            Dispose();
            (_provider, Fault) = (null, $"{Field}: {e.Message}");
            throw;
        }
    }

    public Task<string> GroupOfAsync(KubeObject node, CancellationToken cancellation) => _provider!.GroupOfAsync(node, cancellation);

    public void Dispose() => _provider?.Dispose();

    private ExternalProvider Open()
    {
        string Pem(string name) => settings.SecretOf(Field, name) ?? throw new ProviderException($"its Secret is missing, or lacks {name}");
        ProviderSettings plain = new(settings.Spec.Get(Field).Text("address"), null, null, TimeSpan.FromSeconds(15));
        return new ExternalProvider(!settings.Spec.Get(Field).Has("secret") ? plain : plain with
        {
            Certificate = TlsCertificate.FromPem(Pem("tls.crt"), Pem("tls.key")),
            Authorities = JoinedFile.Authorities(Pem("ca.crt")),
        }, handler => handler.ConnectCallback = egress.ConnectAsync);
    }
}
