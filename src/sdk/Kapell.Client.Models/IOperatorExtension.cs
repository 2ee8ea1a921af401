using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;

namespace Kapell.Client.Models;

/// <summary>The share of the webhooks' package in an operator's manifests.</summary>
internal interface IOperatorExtension
{
    /// <summary>Each further version of a kind, with its storage version.</summary>
    IEnumerable<(JsonTypeInfo Version, JsonTypeInfo Stored)> Versions { get; }

    /// <summary>The <see cref="WebhookStages"/> for which the operator has webhooks.</summary>
    IEnumerable<string> Stages { get; }

    /// <summary>The port that the operator's Service leads to.</summary>
    int Port { get; }

    /// <summary>Returns <c>spec.conversion</c> of a definition with several versions.</summary>
    JsonObject Conversion(string ns);

    IEnumerable<Grant> Grants(string ns);
}

/// <summary>An RBAC rule of the operator.</summary>
/// <param name="Scope">The namespace in which the rule holds; empty for the whole cluster.</param>
/// <param name="Names">The only objects that the rule covers; null for all.</param>
internal sealed record Grant(string Scope, string Group, string Resource, string[] Verbs, string[]? Names = null)
{
    public static Grant For(Type model, string ns, string[] verbs, string subresource = "")
    {
        (string group, _, string plural) = ModelJson.ResourceOf(model);
        return new Grant(Scopes.Of(model, ns), group, plural + subresource, verbs);
    }
}
