using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Endpoints;

/// <summary>Applies planned EndpointSlice changes through the API.</summary>
internal sealed class SliceWriter(KubeClient client)
{
    public async Task ApplyAsync(string space, SliceChanges changes, CancellationToken cancellation)
    {
        foreach (JsonObject slice in changes.Create)
        {
            await CreateAsync(space, slice, cancellation);
        }

        foreach ((ObjectKey key, JsonObject slice) in changes.Update)
        {
            await client.UpdateAsync(Resources.EndpointSlices, key, slice, cancellation);
        }

        foreach (KubeObject slice in changes.Delete)
        {
            await DeleteAsync(slice, cancellation);
        }
    }

    private async Task CreateAsync(string space, JsonObject slice, CancellationToken cancellation)
    {
        try
        {
            await client.CreateAsync(Resources.EndpointSlices, space, slice, cancellation);
        }
        catch (StatusException e) when (PodControl.IsNamespaceTerminating(e))
        {
            // The namespace is terminating, so the slice is not needed.
        }
    }

    private async Task DeleteAsync(KubeObject slice, CancellationToken cancellation)
    {
        try
        {
            await client.DeleteAsync(Resources.EndpointSlices, slice.Key, new DeleteOptions { PreconditionUid = slice.Uid }, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The slice was already deleted.
        }
    }
}
