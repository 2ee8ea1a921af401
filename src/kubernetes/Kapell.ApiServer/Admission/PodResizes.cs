using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Shared by the admission plugins that compare a resize with the pod's node.</summary>
internal static class PodResizes
{
    /// <summary>True for a request to pods/resize of a scheduled pod.</summary>
    public static bool IsOnNode(AdmissionRequest request) => request.Subresource == "resize" && AdmissionErrors.Is(request, "", "pods")
        && request.OldObject.Object("spec").Text("nodeName").Length > 0;

    /// <exception cref="StatusException">403: the node does not exist.</exception>
    public static async ValueTask<KubeObject> NodeAsync(IObjectLookup objects, AdmissionRequest request, CancellationToken cancellation)
    {
        string name = request.OldObject.Object("spec").Text("nodeName");
        return await objects.FindAsync("", "nodes", new ObjectKey("", name), cancellation)
            ?? throw AdmissionErrors.Forbidden(request, $"node {GoQuote.Of(name)} not found");
    }
}
