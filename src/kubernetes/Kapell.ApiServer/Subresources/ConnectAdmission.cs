using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>Runs admission webhooks and policies for CONNECT requests to pods, nodes and services.</summary>
internal sealed class ConnectAdmission(IReadOnlyList<IAdmission> plugins, ResourceSet resources)
{
    /// <param name="kind">The kind that the query parameters represent, such as PodExecOptions or NodeProxyOptions.</param>
    /// <exception cref="StatusException">A webhook or policy denied the request.</exception>
    public async Task DemandAsync(HttpContext context, RequestInfo info, UserInfo user, GroupVersionKind kind,
        CancellationToken cancellation)
    {
        AdmissionRequest request = new()
        {
            // CONNECT endpoints belong to built-in core resources, so Find cannot return null.
            Operation = AdmissionOperation.Connect, Definition = resources.Find("", info.Resource)!, Subresource = info.Subresource,
            Namespace = info.Namespace, Name = info.Name, User = user, Object = OptionsOf(context.Request.Query, info, kind),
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

    /// <summary>The options that the endpoint acts on. Other parameters are left out, so that no policy sees false ones.</summary>
    private static JsonObject OptionsOf(IQueryCollection query, RequestInfo info, GroupVersionKind kind)
    {
        JsonObject options = new() { ["kind"] = kind.Kind, ["apiVersion"] = kind.ApiVersion };
        if (info.Subresource is "exec" or "attach")
        {
            foreach (string stream in PodTunnelEndpoint.Streams(query, info.Subresource))
            {
                options[stream] = true;
            }

            Add(options, "container", query.First("container"));
        }

        if (info.Subresource == "exec" && query["command"] is { Count: > 0 } command)
        {
            options["command"] = new JsonArray([.. command.Select(static word => (JsonNode?)word)]);
        }

        if (info.Subresource == "portforward" && PodTunnelEndpoint.Ports(query) is { Count: > 0 } ports)
        {
            options["ports"] = new JsonArray([.. ports.Select(static port => (JsonNode)port)]);
        }

        Add(options, "path", info.Subpath);
        return options;
    }

    private static void Add(JsonObject options, string name, string text)
    {
        if (text.Length > 0)
        {
            options[name] = text;
        }
    }
}
