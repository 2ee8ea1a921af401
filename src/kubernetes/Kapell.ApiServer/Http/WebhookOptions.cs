namespace Kapell.ApiServer.Http;

/// <summary>The settings of an authentication or authorization webhook.</summary>
/// <param name="ConfigFile">The path of the webhook's kubeconfig. Empty disables the webhook.</param>
/// <param name="Version">The API version of the reviews: <c>v1</c> or <c>v1beta1</c>.</param>
/// <param name="YesLife">How long a positive response is cached.</param>
/// <param name="NoLife">How long a negative response is cached.</param>
public sealed record WebhookOptions(string ConfigFile, string Version, TimeSpan YesLife, TimeSpan NoLife)
{
    /// <summary>The settings that mean that no webhook is configured.</summary>
    public static readonly WebhookOptions None = new("", "v1beta1", TimeSpan.Zero, TimeSpan.Zero);
}
