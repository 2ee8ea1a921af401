using Kapell.Base;

namespace Kapell.Cli.Settings;

/// <summary>The language of the commands that speak English and Korean.</summary>
internal static class UserLanguage
{
    /// <summary>Declares <c>--lang</c>, whose value is <c>en</c> or <c>ko</c>.</summary>
    public static FlagValue<string> Flag(FlagSet flags) => flags.Choice("lang",
        ((string[])["LC_ALL", "LC_MESSAGES", "LANG"]).Select(Environment.GetEnvironmentVariable).FirstOrDefault(static v => v is [_, ..])
            is ['k', 'o', ..] ? "ko" : "en", ["en", "ko"], "Language of the texts; LANG by default.");
}
