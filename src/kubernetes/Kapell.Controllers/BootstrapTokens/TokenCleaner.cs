using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Core.Tokens;
using Kapell.Machinery;

namespace Kapell.Controllers.BootstrapTokens;

/// <summary>Deletes expired bootstrap tokens.</summary>
/// <remarks>Kubernetes: pkg/controller/bootstrap/tokencleaner.go</remarks>
internal sealed class TokenCleaner : IReconciler<ObjectKey>
{
    /// <summary>Selects the Secrets that are bootstrap tokens.</summary>
    public static readonly InformerOptions Tokens = new() { Namespace = BootstrapToken.Namespace,
        FieldSelector = "type=" + BootstrapToken.SecretType };

    // Timers have a maximum duration, so longer waits are split.
    private static readonly TimeSpan WaitMax = TimeSpan.FromDays(1);
    private readonly KubeClient _client;
    private readonly Informer _tokens;
    private readonly TimeProvider _time;

    private TokenCleaner(ControllerContext context, WorkQueue<ObjectKey> queue)
    {
        _client = context.ClientFor("token-cleaner");
        _time = context.Time;
        _tokens = context.Informers.For(Resources.Secrets, Tokens);
        _tokens.AddHandler(InformerHandler.ForAll(s => queue.Add(s.Key)));
    }

    public string Name => "token-cleaner-controller";

    public static IController Create(ControllerContext context)
    {
        WorkQueue<ObjectKey> queue = context.Queue();
        TokenCleaner c = new(context, queue);
        return new QueueController<ObjectKey>(c, queue, 1, [c._tokens], context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_tokens.Get(key) is not { IsDeleting: false } secret || BootstrapToken.Of(secret) is not { Expires: { } until })
        {
            return ReconcileResult.Done;
        }

        TimeSpan left = until - _time.GetUtcNow();
        if (left > TimeSpan.Zero)
        {
            return ReconcileResult.After(left < WaitMax ? left : WaitMax);
        }

        try
        {
            await _client.DeleteAsync(Resources.Secrets, key, new DeleteOptions { PreconditionUid = secret.Uid }, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            // The Secret was already deleted or recreated.
        }

        return ReconcileResult.Done;
    }
}
