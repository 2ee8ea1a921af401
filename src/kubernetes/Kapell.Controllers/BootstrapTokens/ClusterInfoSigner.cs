using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Core.Tokens;
using Kapell.Machinery;

namespace Kapell.Controllers.BootstrapTokens;

/// <summary>
/// Signs the cluster-info ConfigMap with every bootstrap token, so that a joining node can verify it before it trusts any certificate.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/bootstrap</remarks>
internal sealed class ClusterInfoSigner : IReconciler<ObjectKey>
{
    private readonly KubeClient _client;
    private readonly Informer _infos;
    private readonly Informer _tokens;
    private readonly TimeProvider _time;

    private ClusterInfoSigner(ControllerContext context, WorkQueue<ObjectKey> queue)
    {
        _client = context.ClientFor("bootstrap-signer");
        _time = context.Time;
        _infos = context.Informers.For(Resources.ConfigMaps,
            new InformerOptions { Namespace = ClusterInfo.Key.Namespace, FieldSelector = "metadata.name=" + ClusterInfo.Key.Name });
        _tokens = context.Informers.For(Resources.Secrets, TokenCleaner.Tokens);
        _infos.AddHandler(InformerHandler.ForAll(_ => queue.Add(ClusterInfo.Key)));
        _tokens.AddHandler(InformerHandler.ForAll(_ => queue.Add(ClusterInfo.Key)));
    }

    public string Name => "bootstrap-signer-controller";

    public static IController Create(ControllerContext context)
    {
        WorkQueue<ObjectKey> queue = context.Queue();
        ClusterInfoSigner c = new(context, queue);
        return new QueueController<ObjectKey>(c, queue, 1, [c._infos, c._tokens], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_infos.Get(ClusterInfo.Key) is { } info
            && Signed(info, _tokens.List().Select(BootstrapToken.Of).OfType<BootstrapToken>(), _time.GetUtcNow()) is { } signed)
        {
            await _client.UpdateAsync(Resources.ConfigMaps, ClusterInfo.Key, signed, cancellation);
        }

        return ReconcileResult.Done;
    }

    /// <returns>The ConfigMap with updated signatures; null if they are up to date.</returns>
    internal static JsonObject? Signed(KubeObject info, IEnumerable<BootstrapToken> tokens, DateTimeOffset now)
    {
        string content = info.Root.Get("data").Text(ClusterInfo.Content);
        if (content.Length == 0)
        {
            return null;
        }

        JsonObject json = info.ToNode();
        JsonObject data = json.ObjectOrNew("data");
        JsonNode before = data.DeepClone();
        foreach (string old in data.Select(static d => d.Key)
            .Where(static k => k.StartsWith(ClusterInfo.SignaturePrefix, StringComparison.Ordinal)).ToArray())
        {
            data.Remove(old);
        }

        foreach (BootstrapToken token in tokens.Where(t => t.MaySign && !t.IsExpired(now)))
        {
            data[ClusterInfo.SignaturePrefix + token.Id] = ClusterInfo.Sign(content, token);
        }

        return JsonNode.DeepEquals(before, data) ? null : json;
    }
}
