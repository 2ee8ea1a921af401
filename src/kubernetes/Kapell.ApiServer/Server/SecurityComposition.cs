using Kapell.ApiServer.Http;
using Kapell.ApiServer.Server;

namespace Kapell.ApiServer.Authentication;

/// <summary>Adds authentication, authorization, admission and subresources to the parts of one server.</summary>
[Obsolete($"Use {nameof(ApiServerHost)}, which builds a whole server.")]
public static class SecurityComposition
{
    /// <summary>Adds the authenticators, authorizer, admission plugins and subresources to <paramref name="parts"/>.</summary>
    public static void AddTo(ServerParts parts, ServerContext context)
    {
        int first = parts.Admission.Count;
        parts.Authorizers.Add(ApiServerBuilder.AddSecurity(parts, context, new Mirrors(context, parts)));
        for (int i = first; i < parts.Admission.Count; i++)
        {
            parts.Admission[i] = new OnTree(parts.Admission[i]);
        }
    }

    /// <summary>Brings a plugin's edits into the request's tree after each phase, because its caller may hold that tree.</summary>
    private sealed class OnTree(IAdmission plugin) : IAdmission
    {
        public bool Handles(AdmissionRequest request) => plugin.Handles(request);

        public ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancel) =>
            FinishAsync(plugin.MutateAsync(request, cancel), request);

        public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancel) =>
            FinishAsync(plugin.ValidateAsync(request, cancel), request);

        private static async ValueTask FinishAsync(ValueTask phase, AdmissionRequest request)
        {
            await phase;
            request.New?.EditTree();
        }
    }
}
