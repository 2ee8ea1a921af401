using System.Security.Cryptography;
using System.Text;
using Kapell.ApiServer.Http;
using Kapell.Machinery.Yaml;

namespace Kapell.ApiServer.Authentication;

/// <summary>The static tokens of --token-auth-file: CSV rows of <c>token,user,uid,"group1,group2"</c>.</summary>
/// <remarks>Further columns are ignored. Kubernetes: apiserver/pkg/authentication/token/tokenfile</remarks>
internal sealed class StaticTokens
{
    private readonly Dictionary<string, UserInfo> _byDigest = new(StringComparer.Ordinal);

    /// <exception cref="FormatException">The file is invalid; the message names the line, and never a token.</exception>
    public StaticTokens(string path, ReadOnlySpan<byte> content)
    {
        try
        {
            foreach ((int line, List<string> cells) in Rows(FileText.Decode(content)))
            {
                if (cells.Count < 3)
                {
                    throw new FormatException($"line {line}: token file must have at least 3 columns (token, user name, user uid), "
                        + $"found {cells.Count}; separate them with commas");
                }

                if (cells[0].Length > 0)
                {
                    string[] groups = cells.Count > 3 ? cells[3].Split(',', StringSplitOptions.RemoveEmptyEntries) : [];
                    _byDigest[Digest(cells[0])] = new UserInfo { Name = cells[1], Uid = cells[2], Groups = groups };
                }
            }
        }
        catch (FormatException e)
        {
            throw new FormatException($"{path}: {e.Message}", e);
        }
    }

    // Tokens are looked up by their SHA-256 digest, to prevent timing attacks.
    public UserInfo? Find(string token) => _byDigest.GetValueOrDefault(Digest(token));

    private static string Digest(string token) => Convert.ToHexString(SHA256.HashData(Encoding.UTF8.GetBytes(token)));

    /// <summary>Reads RFC 4180 as Go's encoding/csv does: spaces count, a stray quote is an error. Skips # comments.</summary>
    private static IEnumerable<(int Line, List<string> Cells)> Rows(string text)
    {
        string[] lines = text.Split(["\r\n", "\n", "\r"], StringSplitOptions.None);
        for (int i = 0; i < lines.Length; i++)
        {
            if (string.IsNullOrWhiteSpace(lines[i]) || lines[i][0] == '#')
            {
                continue;
            }

            // An odd number of quotes means that a quoted cell goes on in the next line.
            int first = i;
            for (int quotes = lines[i].AsSpan().Count('"'); quotes % 2 == 1 && i + 1 < lines.Length;)
            {
                quotes += lines[++i].AsSpan().Count('"');
            }

            yield return (first + 1, Cells(string.Join('\n', lines[first..(i + 1)]), first + 1));
        }
    }

    private static List<string> Cells(string row, int line)
    {
        List<string> cells = [];
        for (int start = 0, end; start <= row.Length; start = end + 1)
        {
            bool isInQuotes = false;
            for (end = start; end < row.Length && (isInQuotes || row[end] != ','); end++)
            {
                isInQuotes ^= row[end] == '"';
            }

            string cell = row[start..end];
            bool isQuoted = cell is ['"', .., '"'];
            cell = isQuoted ? cell[1..^1] : cell;
            if ((isQuoted ? cell.Replace("\"\"", "", StringComparison.Ordinal) : cell).Contains('"', StringComparison.Ordinal))
            {
                throw new FormatException($"line {line}: column {cells.Count + 1} has a stray or missing quote; quote the whole cell");
            }

            cells.Add(cell.Replace("\"\"", "\"", StringComparison.Ordinal));
        }

        return cells;
    }
}
