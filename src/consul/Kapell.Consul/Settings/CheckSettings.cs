using Kapell.Consul.Text;

namespace Kapell.Consul.Settings;

/// <summary>The agent's settings for all of its checks.</summary>
/// <param name="OutputMax">The bytes of a check's output that are kept.</param>
/// <param name="SyncsOutput">True writes a new output to the catalog at once; false within a minute.</param>
/// <param name="AgentServerName">The name that certificates must have, if checks use the agent's CA and certificate; else null.</param>
internal sealed record CheckSettings(int OutputMax, bool DiscardsOutput, bool SyncsOutput, string? AgentServerName)
{
    public const int OutputLimit = 1 << 20;

    public static CheckSettings Default { get; } = new(4096, false, false, null);

    public static CheckSettings Of(Fields fields, string node)
    {
        int outputMax = fields.Number("check_output_max_size");
        string serverName = fields.OptionalText("server_name") ?? node;
        return new CheckSettings(outputMax > 0 ? Math.Min(outputMax, OutputLimit) : Default.OutputMax,
            fields.Switch("discard_check_output"), fields.OptionalDuration("check_update_interval") <= TimeSpan.FromSeconds(1),
            fields.Switch("enable_agent_tls_for_checks") ? serverName : null);
    }

    public int OutputMaxOf(CheckDefinition check) => check.OutputMax > 0 ? Math.Min(check.OutputMax, OutputMax) : OutputMax;
}
