using Kapell.ApiServer.Http;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Verbs;

/// <summary>Runs the admission plugins in order, and their rollback actions if the request fails later.</summary>
internal sealed class AdmissionChain(List<IAdmission> plugins)
{
    private ICommitObserver[]? _observers; // found at the first request, when the list of plugins is complete

    public async Task MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        foreach (IAdmission plugin in plugins)
        {
            if (plugin.Handles(request))
            {
                await plugin.MutateAsync(request, cancellation);
            }
        }
    }

    public async Task ValidateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        foreach (IAdmission plugin in plugins)
        {
            if (plugin.Handles(request))
            {
                await plugin.ValidateAsync(request, cancellation);
            }
        }
    }

    /// <summary>Tells the plugins about a stored update, or about a removal if <paramref name="after"/> is null.</summary>
    public async Task CommitAsync(VerbRequest request, IndexedObject before, IndexedObject? after)
    {
        foreach (ICommitObserver observer in _observers ??= [.. plugins.OfType<ICommitObserver>()])
        {
            await observer.CommittedAsync(request.Definition, before, after, request.Warnings);
        }
    }

    /// <summary>Runs the plugins' rollback actions, newest first.</summary>
    public static async Task UndoAsync(AdmissionRequest request)
    {
        for (int i = request.OnFailure.Count - 1; i >= 0; i--)
        {
            // Not cancellable: allocations must be released even if the client has disconnected.
            await request.OnFailure[i](CancellationToken.None);
        }

        request.OnFailure.Clear();
    }
}
