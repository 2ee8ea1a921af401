using System.Globalization;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Subresources;

/// <summary>Serves pods/log by streaming the container's log from the kubelet.</summary>
internal sealed class PodLogEndpoint(KubeletAccess access) : ISubresourceEndpoint
{
    private static readonly string[] BoolOptions = ["follow", "previous", "timestamps"];
    private static readonly string[] NumberOptions = ["sinceSeconds", "tailLines", "limitBytes"];

    public GroupResource Resource => new("", "pods");

    public string Subresource => "log";

    public EndpointDiscovery Discovery => new(
        new GroupVersionResource("", "v1", "pods"), "pods/log", "", true, new GroupVersionKind("", "v1", "Pod"), ["get"]);

    public bool LongRunning(RequestInfo info) => true;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        IQueryCollection query = context.Request.Query;
        string options = Options(query, info.Name);
        KubeObject pod = await access.PodAsync(info, cancellation);
        string container = PodContainers.Choose(pod, query.First("container"));
        string node = pod.Spec.Text("nodeName");
        if (node.Length == 0)
        {
            // An unscheduled pod has no log yet: answer 204.
            // Kubernetes: pkg/registry/core/pod/strategy.go LogLocation
            context.Response.StatusCode = StatusCodes.Status204NoContent;
            return;
        }

        ProxyTarget target = await access.KubeletOfAsync(node,
            cancellation) with { SkipVerify = query.Flag("insecureSkipTLSVerifyBackend") };
        string path = $"/containerLogs/{pod.Namespace}/{pod.Name}/{container}{options}";
        GroupResource resource = new("", "pods/log");
        await (WebSocketRequests.Is(context.Request)
            ? access.Proxy.ForwardLogAsync(context, target, path, resource, info.Name, cancellation)
            : access.Proxy.ForwardAsync(context, target, path, resource, info.Name, links: null, cancellation));
    }

    private static string Options(IQueryCollection query, string name)
    {
        List<string> parts = [];
        List<FieldError> errors = [];
        foreach (string option in BoolOptions.Where(query.Flag))
        {
            parts.Add(option + "=true");
        }

        foreach (string option in NumberOptions.Where(o => query.First(o).Length > 0))
        {
            string text = query.First(option);
            if (!long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out long number))
            {
                throw new StatusException(Status.BadRequest($"strconv.ParseInt: parsing {GoQuote.Of(text)}: invalid syntax"));
            }

            bool fromZero = option == "tailLines";
            if (number < (fromZero ? 0 : 1))
            {
                errors.Add(FieldError.Invalid(FieldPath.New(option), number,
                    fromZero ? "must be greater than or equal to 0" : "must be greater than 0"));
            }

            parts.Add(option + "=" + number.ToString(CultureInfo.InvariantCulture));
        }

        if (query.First("sinceTime") is { Length: > 0 } since)
        {
            if (query.ContainsKey("sinceSeconds"))
            {
                errors.Add(FieldError.Forbidden(FieldPath.Root, "at most one of `sinceTime` or `sinceSeconds` may be specified"));
            }

            parts.Add("sinceTime=" + Uri.EscapeDataString(since));
        }

        if (query.First("stream") is { Length: > 0 } stream)
        {
            parts.Add("stream=" + Uri.EscapeDataString(stream));
        }

        if (errors.Count > 0)
        {
            throw new StatusException(Status.Invalid(new GroupKind("", "PodLogOptions"), name, errors));
        }

        return parts.Count == 0 ? "" : "?" + string.Join('&', parts);
    }
}
