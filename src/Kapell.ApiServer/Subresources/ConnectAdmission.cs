using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>Runs admission webhooks and policies for CONNECT requests to pods, nodes and services.</summary>
internal sealed class ConnectAdmission(IReadOnlyList<IAdmission> plugins, ResourceSet resources)
{
    // The fields of PodExecOptions and similar kinds that are not strings.
    private static readonly string[] Flags = ["stdin", "stdout", "stderr", "tty"];
    private static readonly string[] Lists = ["command", "ports"];

    /// <param name="kind">The kind that the query parameters represent, such as PodExecOptions or NodeProxyOptions.</param>
    /// <exception cref="StatusException">A webhook or policy denied the request.</exception>
    public async Task DemandAsync(HttpContext context, RequestInfo info, UserInfo user, GroupVersionKind kind,
        CancellationToken cancellation)
    {
        AdmissionRequest request = new()
        {
            // CONNECT endpoints belong to built-in core resources, so Find cannot return null.
            Operation = AdmissionOperation.Connect, Definition = resources.Find("", info.Resource)!, Subresource = info.Subresource,
            Namespace = info.Namespace, Name = info.Name, User = user, Object = OptionsOf(context.Request.Query, kind),
            AuditAnnotations = context.AuditAnnotations(),
        };
        foreach (IAdmission plugin in plugins.Where(p => p.Handles(request)))
        {
            await plugin.MutateAsync(request, cancellation);
        }

        foreach (IAdmission plugin in plugins.Where(p => p.Handles(request)))
        {
            await plugin.ValidateAsync(request, cancellation);
        }

        context.AddWarnings(request.Warnings);
    }

    private static JsonObject OptionsOf(IQueryCollection query, GroupVersionKind kind)
    {
        JsonObject options = new() { ["kind"] = kind.Kind, ["apiVersion"] = kind.ApiVersion };
        foreach ((string name, Microsoft.Extensions.Primitives.StringValues values) in query)
        {
            options[name] = Flags.Contains(name) ? query.Flag(name) : Lists.Contains(name)
                ? new JsonArray([.. values.Select(v => (JsonNode?)v)]) : query.First(name);
        }

        return options;
    }
}
