using System.Text.Json.Nodes;

namespace Kapell.ApiServer.Registry.CustomResources;

/// <summary>The conversion webhook of a CRD, which converts custom resources between versions.</summary>
/// <param name="Client">The CRD's spec.conversion.webhook.clientConfig.</param>
/// <param name="ReviewVersions">The ConversionReview versions that the webhook accepts, in order of preference.</param>
/// <param name="StoredApiVersion">The apiVersion of the storage version.</param>
public sealed record WebhookConversion(JsonObject Client, IReadOnlyList<string> ReviewVersions, string StoredApiVersion);
